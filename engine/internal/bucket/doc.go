// Package bucket defines the keys and formats of the objects that continuous backup writes to an object
// store. FORMAT.md describes them, and the rules that the uploader and the garbage collector follow.
//
// The package only encodes and decodes; it makes no requests. Decoders verify checksums and check that
// an object belongs to the key under which it was read. They report corruption as a
// *model.CorruptionError, and an unknown version as model.ErrVersion.
package bucket
