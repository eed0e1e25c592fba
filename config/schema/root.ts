import * as z from "zod";
import { backup } from "./backup.ts";
import { backupStore } from "./backup-store.ts";
import { cluster, join, network, role, storage } from "./cluster.ts";
import { dns, links, time } from "./links.ts";
import { images } from "./images.ts";
import { access, logs } from "./host.ts";
import { node } from "./node.ts";
import { proxy, registries, trust } from "./outbound.ts";
import { api, ha } from "./service.ts";
import { upgrades } from "./upgrades.ts";
import { disks, install, luks, raid, zfs } from "./storage.ts";
import { wireguard } from "./wireguard.ts";
import { addons, k0s, kubernetes, manifests } from "./workloads.ts";

/**
 * The schema of the whole document. It checks structure and single values; cross-field rules are in rules/. A
 * `prefault` block is present with its defaults in every parsed document, while the absence of an `optional` block is
 * meaningful.
 */
export const documentSchema = z.strictObject({
  role: role.optional(),
  cluster: cluster.prefault({}),
  network: network.prefault({}),
  storage: storage.prefault({}),
  join: join.optional(),
  node: node.prefault({}),
  addons,
  manifests,
  images,
  ha: ha.prefault({}),
  upgrades: upgrades.prefault({}),
  backup: backup.optional(),
  backupStore: backupStore.optional(),
  raid,
  luks,
  disks,
  zfs,
  links,
  dns,
  time,
  wireguard,
  trust,
  proxy,
  registries,
  api: api.optional(),
  access,
  logs,
  k0s: k0s.prefault({}),
  kubernetes: kubernetes.prefault({}),
  install: install.optional(),
});

/**
 * Makes a type deeply readonly and removes `undefined` from its values, because a decoded document omits absent keys
 * entirely.
 */
export type Exact<T> = T extends readonly (infer E)[]
  ? readonly Exact<E>[]
  : T extends object
    ? { readonly [K in keyof T]: Exact<Exclude<T[K], undefined>> }
    : T;

export type DocumentInput = Exact<z.input<typeof documentSchema>>;

/**
 * Makes every field and list item optional, to describe a document whose invalid values were removed. List indexes are
 * preserved.
 */
export type Draft<T> = T extends readonly (infer E)[]
  ? readonly (Draft<E> | undefined)[]
  : T extends object
    ? { readonly [K in keyof T]?: Draft<T[K]> | undefined }
    : T;

export type DocumentDraft = Draft<DocumentInput>;
