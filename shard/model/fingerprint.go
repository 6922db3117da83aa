package model

import "hash/maphash"

// fingerprintSeed is secret, so that a client cannot construct keys with the same fingerprint.
var fingerprintSeed = maphash.MakeSeed()

// Fingerprint returns a hash of a canonical key that is valid only in this process. Equal fingerprints are taken
// to imply equal keys.
func Fingerprint(key []byte) uint64 { return maphash.Bytes(fingerprintSeed, key) }
