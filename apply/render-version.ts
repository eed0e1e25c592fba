/**
 * The version of the rendered output. Raise it in every release that renders the same document differently, so that the
 * `renderer-changed` reason can explain a change that no operator requested. A test pins it to the rendered output.
 */
export const RENDER_VERSION = 9;
