import { rest } from './wait'

const minPause = 5 // seconds between two requests
const maxGapPause = 1800
const maxReloadPause = 300

/** A range query that failed, and the time of its first step. */
export interface Failure { from: number, error: unknown }

/** The query whose steps are repaired. */
export interface Target {
  /** Returns the time before which steps are no longer needed. */
  start: () => number
  /** Runs a range query for the steps from one time to another, both inclusive, and stores them. */
  load: (from: number, to: number) => Promise<void>
  /** Is called after each request, whether it has succeeded or not. */
  settled: () => void
}

/** Loads the history of a live query and the steps that the server omits or does not correct, and retries until that succeeds. */
export class Repairs {
  reloadFailure: Failure | null = null // of the latest reload
  private readonly gaps = new Set<{ failure: Failure }>()
  private changed: { from: number, to: number } | null = null // steps that wait for a reload
  private reloading = false
  private pauses = new AbortController()

  /** All requests and retries end when the signal is aborted. */
  constructor(private readonly target: Target, private readonly signal: AbortSignal) {
    signal.addEventListener('abort', () => this.retry())
  }

  /** The failure of the oldest gap. An overload can cause many. */
  get gapFailure(): Failure | null {
    return [...this.gaps][0]?.failure ?? null
  }

  /** Loads missing steps. It returns the failure of the first request, and retries in the background. */
  async fill(from: number, to: number): Promise<Failure | null> {
    const begun = performance.now()
    const failure = await this.load(from, to)
    if (this.stopped()) return failure

    if (failure) void this.refill(failure, to, begun)
    this.target.settled()
    return failure
  }

  /** Schedules a reload of steps that have failed, or that late samples may have changed. */
  invalidate(from: number, to: number): void {
    this.changed = { from: Math.min(from, this.changed?.from ?? from), to: Math.max(to, this.changed?.to ?? to) }
    if (!this.reloading) void this.reload()
  }

  /** Ends the pauses before the next requests. After an outage, they can be minutes long. */
  retry(): void {
    this.pauses.abort()
    this.pauses = new AbortController()
  }

  private stopped(): boolean {
    return this.signal.aborted
  }

  /** Retries a gap whose first request started at `begun`, until it is loaded or has left the time range. */
  private async refill(first: Failure, to: number, begun: number): Promise<void> {
    const gap = { failure: first }
    this.gaps.add(gap)
    for (let retries = 0; this.gaps.has(gap); retries++) {
      await rest(Math.min(minPause * 2 ** retries, maxGapPause), begun, this.pauses.signal)
      if (this.stopped()) return

      begun = performance.now()
      const failure = await this.load(Math.max(first.from, this.target.start()), to)
      if (this.stopped()) return

      if (failure) gap.failure = failure
      else this.gaps.delete(gap)
      this.target.settled()
    }
  }

  /** Runs one request at a time, and merges the changes that are reported in the meantime. */
  private async reload(): Promise<void> {
    this.reloading = true
    for (let failures = 0; this.changed && !this.stopped();) {
      const begun = performance.now()
      const from = Math.max(this.changed.from, this.target.start())
      const { to } = this.changed
      this.changed = null
      const failure = await this.load(from, to)
      if (this.stopped()) break
      if (failure) this.invalidate(from, to)
      failures = failure ? failures + 1 : 0
      this.reloadFailure = failure
      this.target.settled()
      await rest(Math.min(minPause * 2 ** failures, maxReloadPause), begun, this.pauses.signal)
    }
    this.reloading = false
  }

  private load(from: number, to: number): Promise<Failure | null> {
    return this.target.load(from, to).then(() => null, (error: unknown) => ({ from, error }))
  }
}
