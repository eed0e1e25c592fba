/** What the machine is, for showing only: systeminformation guesses where it does not know. */
export interface Hardware {
  readonly manufacturer?: string;
  readonly model?: string;
  readonly serial?: string;
  readonly cpu?: string;
  readonly cores?: number;
  readonly memoryBytes?: number;
}
