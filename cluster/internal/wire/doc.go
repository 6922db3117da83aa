// Package wire defines the message bodies that nodes exchange, and the errors and IDs that the cluster's
// packages share. Package rpc frames the messages.
//
// A function PutX appends the encoding of X to a buffer, and the method X of [Decoder] reads it. Encodings and
// error texts are part of the protocol: older releases must still understand them.
//
// The package performs no I/O and has no global state. A Decoder is not safe for concurrent use.
package wire
