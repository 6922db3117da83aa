// Package timing has the clock by which samples age, and a mutex that works in virtual time. Time comes
// only from the caller, and all types are safe for concurrent use.
package timing
