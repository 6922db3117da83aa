// Package labelcount builds the results of model.Reader.CountLabels.
//
// A [Counter] adds up the counts of indexes, of other results and of individual series. [Selected] counts the series of
// a selection, for a reader that cannot use an index.
//
// All memory is charged to the read of a context (see package budget). A Counter copies the strings that it keeps, and is not
// safe for concurrent use. The package performs no I/O itself.
//
// This package is not meant for embedders.
package labelcount
