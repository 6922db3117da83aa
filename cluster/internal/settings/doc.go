// Package settings compares the settings that must be equal on all nodes, and uses them to choose the leader of
// the metadata group.
//
// The package accesses other nodes only through [Peers] and [Members], and stores nothing. Reports and
// differences are immutable. All methods are safe for concurrent use.
package settings
