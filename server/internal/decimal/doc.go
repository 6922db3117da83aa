// Package decimal formats numbers with the same text as strconv, in two thirds to a quarter of the time for the values that
// samples usually have.
// All functions append to the caller's buffer, keep nothing, and are safe for concurrent use.
package decimal
