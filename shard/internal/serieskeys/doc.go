// Package serieskeys stores the keys of many series compactly in memory.
//
// A key is a sequence of labels (see package model). A [Table] numbers each distinct label, and stores a
// key as the list of its label numbers. The text of a label is stored once per node, in [Symbols].
//
// A Table requires external locking. Its [Packed] part is append-only, so a copy of it is an immutable
// snapshot that can be read without a lock. Arguments are copied. The package performs no I/O.
package serieskeys
