// Package engine stores time series in a local directory. It is the storage engine of the Strandline server, and a
// library for Go programs. A write is durable when it returns.
//
//	db, err := engine.Open("data", &engine.Options{Retention: 30 * 24 * time.Hour})
//	if err != nil {
//		return err
//	}
//	defer db.Close()
//
//	err = db.Write(ctx, labels.FromStrings("__name__", "temperature", "room", "attic"), time.Now(), 21.5)
//
// The engine runs on Linux and macOS, also on 32-bit systems. It compiles for Windows, where opening a directory on disk
// fails with [errors.ErrUnsupported].
//
// # Embedding
//
// Most programs need only these functions, each of which has an example:
//
//   - [Open] opens or creates a data directory, as configured by [Options].
//   - [DB.Write] stores one sample, and [DB.Append] a batch.
//   - [DB.Select] reads raw samples, and [DB.LabelValues] lists the values of a label.
//   - [DB.Reader] connects the DB to package query, for PromQL.
//   - [DB.Subscribe] delivers samples as they are stored.
//   - [DB.Delete] removes samples, and [DB.SetRetention] limits their age.
//   - [DB.Backup] copies the data while the DB is in use, and [Restore] creates a data directory from the copy.
//   - [DB.Close] releases the data directory.
//
// # Operating a database
//
// These are for occasional use:
//
//   - Startup and disk space: [Start], [DB.Flush], [DB.Maintain], [DB.Purge], [DB.Split].
//   - Monitoring: [DB.Stats], [DB.Capacity], [DB.Usage], [DB.RetentionWarnings].
//   - Limits: [DB.SetSeriesLimits], [DB.PreviewRetentionSettings].
//   - Backups: [ReadBackup], [VerifyBackup], [DB.RemoveBackup].
//   - Object storage: [ObjectOptions], [DB.ObjectStatus], [RestoreFromObjects], [RestoreTier].
//   - Corruption: [Check], [Recover], [DB.Damaged], [DB.GiveUp].
//
// # Names for the server and the cluster
//
// Names whose documentation says "Cluster only" connect the engine to package cluster. They include [Committer] and
// [Peers], which the engine calls, and [Replicas] and [Replica], which the cluster calls. Those marked
// "Server only" implement features of the server. An embedded database needs neither.
// DESIGN.md describes the implementation.
//
// # Compatibility
//
// Later versions keep the names that the examples and cmd/strandline/manual/embedding.md show. All others can change.
//
// # Failure and concurrency
//
// A failed WAL write, fsync or manifest update stops the engine: every method returns
// model.ErrFailed, and Options.OnFailure is called once. All methods are safe for concurrent use. A
// batch must not be modified until Append returns.
//
// A call whose context is canceled returns the cause of the cancellation, which is normally context.Canceled. A write
// may still take effect then. After Close, every method that returns an error returns [ErrClosed].
package engine
