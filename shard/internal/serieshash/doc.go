// Package serieshash maps two hashes of a series key to the number of the series.
//
// [Table] uses open addressing with linear probing. Unlike a map, it has no pointers for the garbage
// collector to follow, and a lookup usually reads one cache line. It does not store keys.
//
// A Table requires external locking. Lookups do not modify it and do not allocate.
package serieshash
