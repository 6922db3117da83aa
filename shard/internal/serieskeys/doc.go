// Package serieskeys stores the keys of many series compactly in memory, and indexes them.
//
// A key is a sequence of labels (see package model). A [Table] numbers each distinct label, and stores a
// key as the list of its label numbers. The same number selects the postings of the label, so one lookup serves both
// the key and the inverted index. The text of a label is stored once per node, in [Symbols], which a table only
// consults for a label that is new to it. Under churn, [Table.Compact] frees the labels that no series has any more.
//
// A Table requires external locking. Its [Packed] part is append-only, so a copy of it is an immutable
// snapshot that can be read without a lock. Arguments are copied. The package performs no I/O.
package serieskeys
