// Package metastore stores metric metadata, records and the state of the age clock in meta.db.
//
// It needs only a file system and a data directory. Every change is durable before it is visible, and after a
// failed write the store accepts no more changes. A Store is safe for concurrent use. Salvage reads a corrupt
// file of a closed directory.
package metastore
