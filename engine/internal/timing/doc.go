// Package timing has the waits and clocks of the engine's background work: sleeping, backoff, a mutex
// that works in virtual time, and the clock by which samples age. Time comes only from the caller.
package timing
