import type { StoryNode } from "./story-node.ts";

/** A node refuses to have a firewall change confirmed from a loopback address, which is all that a story has. */
export function treatOperatorAsRemote({ services }: StoryNode): void {
  const { apply } = services;
  const resume = apply.resume.bind(apply);
  apply.resume = (id, options) =>
    resume(id, { ...options, ...(options.decidedBy && { decidedBy: { ...options.decidedBy, isLocal: false } }) });
}
