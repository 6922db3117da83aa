// The browser's clock can be minutes off, so all time ranges are based on the server's clock.
let offset = 0 // seconds that the server's clock is ahead of the browser's

/** Returns the current Unix time on the server's clock. */
export const serverNow = (): number => Date.now() / 1000 + offset

/**
 * Records that the server's clock showed `time` at most `maxAge` seconds ago. The estimate changes only if it contradicts
 * this reading, so a slow response does not move the clock back.
 */
export function observeClock(time: number, maxAge: number): void {
  const age = serverNow() - time
  if (age < -1 || age > maxAge) offset -= age
}
