const slack = 15 // seconds for a slow evaluation and a short live-delay
const minSteadyTime = 30 // seconds
const heartbeatInterval = 5 // seconds
const evaluationJitter = 2 // seconds

/** Reports whether a step is too old to be the newest one. */
export const isOverdue = (t: number, step: number, now: number): boolean => now - t > 2 * step + slack

/**
 * Decides from heartbeats whether a subscription is behind. It uses only the server's clock.
 *
 * The server does not report live-delay. However, the lag shrinks during a replay and grows during a stall, so a lag
 * that stays constant while new steps arrive is the delay.
 */
export class Lag {
  behind = true // at the latest heartbeat
  private known = -Infinity
  private steady = { lag: Infinity, since: 0 } // the start of the current period of constant lag
  private delay = 0

  constructor(private readonly step: number) {}

  /** Records a heartbeat: the server's time, and the time of the subscription's newest step. */
  observe(now: number, known: number): void {
    const lag = now - known
    if (known !== this.known) this.estimateDelay(now, lag)
    this.known = known
    this.behind = isOverdue(known + this.delay, this.step, now)
  }

  /** Is called at the first heartbeat after a new step, so the lag varies by at most a step or a heartbeat interval. */
  private estimateDelay(now: number, lag: number): void {
    const jitter = Math.min(this.step, heartbeatInterval) + evaluationJitter
    if (Math.abs(lag - this.steady.lag) > jitter) this.steady = { lag, since: now }
    else if (now - this.steady.since >= minSteadyTime) this.delay = lag
  }
}
