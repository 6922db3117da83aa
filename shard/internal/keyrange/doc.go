// Package keyrange divides the series of several tables, such as blocks, into small pieces by ranges of keys. It lets
// background jobs visit or look up any number of series, in an order that differs from that of the tables, without
// temporary files.
//
// A [Tree] is a recursive sample sort that moves no keys. It describes each range by spans of consecutive positions.
// Blocks are sorted by the encoded bytes of their keys, which agrees with the order of labels except where labels
// differ in length. The number of spans of a range therefore depends on the variety of lengths, and not on the number
// of series. An unsorted table costs one span per series.
//
// The package reads only through [Source], and copies the keys that it keeps. A Tree is not safe for concurrent use.
package keyrange
