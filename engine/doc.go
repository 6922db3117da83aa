// Package engine is Strandline's storage engine, for the server and for Go programs that embed it.
// A program opens a data directory with [Open], then appends batches, selects series and subscribes
// to new samples through the [DB].
//
// # Writing
//
// Append validates a batch, splits it by the hash of each series' labels, and encodes each part once
// as an operation of its shard. A [Committer] makes the operations durable and applies them in log
// order. A standalone server uses localLog (commit.go), and a cluster uses cluster.Node. While the
// shards are still loading, writes can go directly to the WAL (start.go).
//
// # Reading
//
// Select reads all shards (model.Reader). Subscribe delivers samples as they are applied
// (model.Feeder, implemented by engine/feed). Reader streams large selections in batches (stream.go).
//
// A reader sees all shards at one instant, and therefore either all of a batch or none of it. One
// RWMutex ensures this, with its usual roles reversed: applying a batch holds the read lock, and a
// reader briefly holds the write lock while it takes a snapshot of each shard. In a cluster, each
// shard has its own Raft log, so the guarantee holds per shard.
//
// # Series numbers and limits
//
//  1. Series numbers are never reused. If an operation refers to a number that no longer exists,
//     that series is rejected and resent with its labels.
//  2. The limit on all series is part of the operation. Limits per metric and per selector require
//     the counts of all shards, so they are checked before the commit (internal/limiter).
//  3. Timestamp bounds are checked before a batch is encoded. The retention cutoff is checked when
//     it is applied.
//
// # Splits
//
// Split adds shards while the engine runs (internal/splitter, and shard/SPLIT.md for the protocol). Code
// must therefore take the list of shards once per operation, and must not assume that it is still complete
// afterwards (internal/shardset, readall.go).
//
// # HA deduplication
//
// With Options.PairLabel, the series of an HA pair are stored in the same shard. Once a week,
// background maintenance deduplicates the samples that are old enough (shard.Dedup).
//
// # Retention
//
// One recorded policy decides what is deleted and which writes are too old. It is replicated and backed up
// like any record. A setting that is not set keeps the recorded value. A change that only keeps more needs one
// node, and any other needs every member and possibly a grace period. The leader of each shard turns the policy
// into log entries, and logs and counts the deleted samples (internal/retention).
//
// # Directories and disk space
//
// Open verifies and locks the data and tier directories before it changes any file, so that it never
// deletes another store's blocks (internal/datadir, and FORMAT.md for the owner file). Below
// Options.MinFreeBytes the engine rejects writes, but deletes, retention and backups continue to work
// (internal/diskspace).
//
// # Continuous backup
//
// With Options.Objects, committed log entries and new blocks are uploaded in the background
// (internal/replicator), and RestoreFromObjects creates a data directory from them (internal/restore).
// objects.go has the API.
//
// # Object-store tier
//
// With Options.Objects.TierAfter, the leader of each shard uploads its old cold windows, and every
// replica replaces them with an index (internal/tier, and shard/TIER.md for the protocol). This runs
// in its own goroutine, and its errors never stop the engine.
//
// # Internal packages
//
// No internal package refers to the DB. Each declares the interfaces that it requires, and host.go implements
// them. Metric metadata and records are stored by internal/metastore.
//
// # Failure and concurrency
//
// A failed WAL write, fsync or manifest update stops the engine: every method returns
// model.ErrFailed, and Options.OnFailure is called once. All methods are safe for concurrent use. A
// batch must not be modified until Append returns.
//
// # Renamed and removed names
//
// The module's Go API is stable since feature level 2. These earlier names still work, but are deprecated:
//
//	Deprecated                Replacement
//	package engine/live       engine/feed
//	package bench/live        bench/liveload
//	shard.Cut                 shard.FrozenHead
//	shard.Choice              shard.Dedup
//	shard.AppendChooseOp      shard.AppendDedupOp
//	shard.Shard.DueChoice     shard.Shard.DueDedup
//	block.Reader.HasName      block.Reader.MayHave or block.Reader.Names
//	wal.Log.Aside             wal.Log.Quarantined
//	wal.Log.DropAside         wal.Log.DropQuarantined
//	wal.Log.Streams           Track the stream IDs that you assign.
//
// Types such as cluster.Network and cluster.Plan are aliases of types in cluster/rpc and
// cluster/placement. Both names work.
//
// A program that was written for a release below level 2 may need these edits:
//
//   - Remove api.Options.TSDB, and with it api.TSDBStatus, api.TSDBStat and api.HeadStats. The handler
//     computes /api/v1/status/tsdb from the storage.
//   - Instead of ingest.Options.MaxInFlightBytes, set Memory to semaphore.NewWeighted(bytes).
//   - Rename wal.Options.PutAside to Quarantine, shard.BlockRef.Chosen to DedupedBy,
//     shard.BlockRef.ChosenT to DedupedTo, and shard.Manifest.Choices to Dedups.
//   - The elements of shard.Selection.Series are model.KeyedSeries, which embeds model.Series. Copy
//     them if you need a []model.Series.
//   - Change shard.Offer.CopyTo(ctx, dir, reserve) to CopyTo(ctx, dir, nil, reserve).
//   - Change block.Reader.Chunk(meta, buf) to Chunk(meta). The result is shared, so copy it before you
//     modify it.
//   - Change block.Reader.Select(ctx, matchers) to Select(matchers).
//   - index.Mem.Add and peers.VictoriaMetrics are variadic. Calls are unaffected, but a function value
//     needs a wrapper.
//   - server.SelfScrape values cannot be compared with ==. Compare pointers or individual fields.
package engine
