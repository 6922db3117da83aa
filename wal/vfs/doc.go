// Package vfs is the file system interface for Strandline's durable files. The main implementations
// are:
//
//   - OS, the operating system's file system.
//   - MemFS, an in-memory file system that loses unsynced data in a simulated power failure.
//   - FaultFS, which injects errors.
//
// MemFS models the guarantees that callers may rely on after a power failure:
//
//  1. File contents are durable once File.Sync has returned, and file names once SyncDir has.
//  2. Any subset of the later changes may survive. The units are a 512-byte sector and one
//     directory operation.
//  3. A sector is written atomically.
//
// AddChecksum adds a checksum to small JSON files that are replaced as a whole.
// CertLoader loads TLS certificates whose files are replaced while the server runs.
//
// The package imports no other package of the project, and does not retain buffers passed to it.
package vfs
