// Package datadir defines the layout of a data directory, and verifies that directories belong to a store
// before anything in them is changed. See engine/FORMAT.md for the files.
//
// [Acquire] locks the data and tier directories (claim.go), after comparing their owner files (owner.go) and
// contents (tiers.go). [Format] is the file that assigns series to shards. files.go has the file names, and
// prepares the target of a restore.
//
// The package uses only the file system and the logger that it is given. Claim.StoreID and
// Claim.VerifyBackupDir are safe for concurrent use, but the other methods are not.
package datadir
