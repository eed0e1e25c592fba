export interface Migration {
  /** The migration's number, one higher than the previous one. */
  readonly number: number;
  readonly sql: string;
}
