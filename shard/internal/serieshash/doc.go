// Package serieshash maps the model.Fingerprint of a series key to the number of the series.
//
// [Table] uses open addressing with linear probing. Unlike a map, it has no pointers for the garbage
// collector to follow, and a lookup usually reads one cache line. It does not store keys. Fingerprints have a
// secret seed, so clients cannot cause collisions.
//
// A Table requires external locking. Lookups do not modify it and do not allocate.
package serieshash
