/**
 * Reads the maps of a network-config. A value that cannot be used costs only itself or the entry that depends on it, and
 * every key that nothing has read is reported, so that no setting is dropped in silence.
 */
import { z } from "zod";

const MAX_ENTRIES = 64;
const mapSchema = z.record(z.string(), z.unknown());

/** Abandons the innermost `entry`. */
class UnusableEntry extends Error {}

/** A value of the file. Messages give its path and never the value, which may be a Wi-Fi password. */
export class SeedField {
  readonly value: unknown;
  private readonly path: string;
  private readonly warnings: string[];
  private readonly children = new Map<string, SeedField>();
  private mapValue: Readonly<Record<string, unknown>> | undefined;

  constructor(value: unknown, warnings: string[], path = "") {
    this.value = value === "" ? undefined : value;
    this.warnings = warnings;
    this.path = path;
  }

  private get map(): Readonly<Record<string, unknown>> {
    return (this.mapValue ??= this.optional(mapSchema) ?? {});
  }

  /** Returns a map's field, and marks it as read. */
  at(key: string): SeedField {
    const name = key.slice(0, 40).replaceAll(/[^!-~]/g, "?");
    const path = this.path === "" ? name : `${this.path}.${name}`;
    const child = this.children.get(key) ?? new SeedField(this.map[key], this.warnings, path);
    this.children.set(key, child);
    return child;
  }

  keys(): readonly string[] {
    return this.limit(Object.keys(this.map));
  }

  /** cloud-init accepts a single value, or words separated by spaces, in place of a list. */
  items(): readonly SeedField[] {
    const values = typeof this.value === "string" ? this.value.trim().split(/\s+/) : [this.value ?? []].flat();
    return this.limit(values).map((value, index) => new SeedField(value, this.warnings, `${this.path}[${index}]`));
  }

  private limit<T>(entries: readonly T[]): readonly T[] {
    if (entries.length > MAX_ENTRIES)
      this.warnings.push(`only the first ${MAX_ENTRIES} entries of ${this.path} are used`);
    return entries.slice(0, MAX_ENTRIES);
  }

  /** Returns undefined for a missing value, and with a warning for an invalid one. */
  optional<T>(schema: z.ZodType<T>): T | undefined {
    if (this.value === undefined) return undefined;
    const { data, error } = schema.safeParse(this.value);
    if (error !== undefined) this.ignore(error.issues[0]?.message);
    return data;
  }

  list<T>(schema: z.ZodType<T>): readonly T[] {
    return this.items().flatMap((item) => item.optional(schema) ?? []);
  }

  /** Returns a value that the enclosing entry depends on. */
  essential<T>(schema: z.ZodType<T>): T {
    const parsed = schema.safeParse(this.value);
    return parsed.success ? parsed.data : this.refuse(parsed.error.issues[0]?.message);
  }

  refuse(reason = "invalid value"): never {
    throw new UnusableEntry(`${this.path}: ${reason}`);
  }

  ignore(reason = "it is not supported"): void {
    if (this.value !== undefined) this.warnings.push(`${this.path || "the file"} is skipped: ${reason}`);
  }

  /** Reads an interface or a route. Returns nothing, with one warning, if an essential value is invalid. */
  entry<T>(read: (field: SeedField) => T): readonly T[] {
    const count = this.warnings.length;
    try {
      this.essential(mapSchema.optional());
      const value = read(this);
      this.reportUnreadKeys();
      return [value];
    } catch (error) {
      if (!(error instanceof UnusableEntry)) throw error;
      this.warnings.splice(count, Infinity, `${error.message}, so ${this.path} is skipped`);
      return [];
    } finally {
      // An enclosing map must not report these keys again.
      this.mapValue = undefined;
    }
  }

  /** Covers nested maps too, but not those in lists. */
  reportUnreadKeys(): void {
    for (const key of Object.keys(this.mapValue ?? {})) {
      if (this.children.has(key)) this.at(key).reportUnreadKeys();
      else this.at(key).ignore();
    }
  }
}
