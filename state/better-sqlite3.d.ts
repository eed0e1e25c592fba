/**
 * Declares the platform-specific entry points, which embed the native addon in the compiled binary. The main entry
 * point does not.
 */
declare module "better-sqlite3/linux-x64" {
  import Database from "better-sqlite3";
  export = Database;
}
declare module "better-sqlite3/linux-arm64" {
  import Database from "better-sqlite3";
  export = Database;
}
