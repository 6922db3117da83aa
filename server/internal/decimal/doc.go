// Package decimal formats and parses numbers with the same results as strconv, in two thirds to a quarter of the time for the
// values that samples usually have.
// The functions keep nothing, and are safe for concurrent use. Those that format append to the caller's buffer.
package decimal
