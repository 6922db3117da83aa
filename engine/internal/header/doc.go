// Package header encodes the checksummed header of a backup's manifest and of the objects of a continuous
// backup: four bytes of magic, then the version, the length of the body and a CRC32C of everything else, each
// as a little-endian uint32. An unknown version is model.ErrVersion, and not a *model.CorruptionError.
package header
