/** The units of a PromQL duration in seconds, longest first. */
export const durationUnits: [string, number][] = [['y', 31536000], ['w', 604800], ['d', 86400], ['h', 3600], ['m', 60], ['s', 1]]

/** Returns the seconds of a duration such as 1h30m or of a bare number, or null if the text is neither. */
export function seconds(text: string): number | null {
  const s = text.trim()
  if (/^\d+(\.\d+)?$/.test(s)) return Number(s)
  if (!/^(\d+(ms|[ywdhms]))+$/.test(s)) return null
  let sum = 0
  for (const [, n, unit] of s.matchAll(/(\d+)(ms|[ywdhms])/g)) sum += Number(n) * (durationUnits.find(u => u[0] === unit)?.[1] ?? 0.001)
  return sum
}

/** Converts seconds to whole milliseconds, which can be compared exactly. */
export const millis = (t: number): number => Math.round(t * 1000)

/** The maximum number of steps in a range query. */
export const maxSteps = 11_000

export const roundSteps = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 14400, 21600, 43200, 86400]

/** Returns the shortest round step that divides a range into at most this number of points. */
export const roundStep = (range: number, points: number): number => roundSteps.find(s => range / s <= points) ?? Math.ceil(range / points / 86400) * 86400

/** Returns the last multiple of a step that is not after a time. */
export const floorStep = (t: number, step: number): number => Math.floor(millis(t) / millis(step)) * millis(step) / 1000

/** Returns the multiples of a step from one time to another, both inclusive. */
export function multiples(from: number, to: number, step: number): number[] {
  const ms = millis(step)
  const last = millis(to)
  const times: number[] = []
  // Array.from is many times slower, and this runs for every live point.
  for (let t = Math.ceil(millis(from) / ms) * ms; t <= last; t += ms) times.push(t / 1000)
  return times
}

/** An estimate of the server's clock. The browser's clock can be minutes off. */
export class Clock {
  offset = 0 // seconds that the server's clock is ahead of the browser's

  /** Returns the current Unix time on the server's clock. */
  now(): number {
    return Date.now() / 1000 + this.offset
  }

  /**
   * Records that the server's clock showed `time` at most `maxAge` seconds ago. The estimate changes only if it contradicts
   * this reading, so a slow response does not move the clock back.
   */
  observe(time: number, maxAge: number): void {
    const age = this.now() - time
    if (age < -1 || age > maxAge) this.offset -= age
  }

  /** Records the Date header of a response to a request that was sent at a time of Date.now. */
  observeResponse(response: Response, sent: number): void {
    // The header is rounded down to a second, and the server updates it once per second.
    this.observe(Date.parse(response.headers.get('Date') ?? '') / 1000, (Date.now() - sent) / 1000 + 3)
  }
}
