// Package model holds the words that every part of Strandline speaks:
//
//   - the label key of a series
//   - a batch of samples on its way in, and columns of samples on their way out
//   - the read contract
//   - the typed errors
//   - the id of a request, in its context
//
// It is a leaf: it imports no other package of the project. Nothing in it does I/O or starts a
// goroutine. A Batch and Columns are owned by one goroutine at a time. Everything else is immutable
// after it is built.
package model
