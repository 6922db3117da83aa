// Package live continuously evaluates the PromQL queries that clients subscribe to.
//
// A [Hub] receives samples from a model.Feeder as they are applied. [Hub.Subscribe] returns a stream
// of events: steps with their values, the label sets that they refer to, stale series, errors and
// notices of dropped data. [Hub.Follow] provides a simpler, blocking API.
//
// # Sharing
//
// A Hub runs one evaluation per distinct query, step and scope. Queries are normalized first, so up,
// (up{}) and {__name__="up"} share an evaluation. If normalization would change the meaning of a query,
// it is evaluated as written (see query.Format).
//
// An evaluation writes immutable, numbered events to a ring buffer. A [Subscription] uses about 300
// bytes: a cursor into the ring and the number of label sets that it has received. If it falls behind
// the ring, it receives a notice of the dropped range and continues with the newest step.
//
// A subscriber is woken once when new events are available, and then polls for them. It therefore
// needs no goroutine, and cannot block the evaluation. An evaluation stops after it has had no
// subscribers for Options.Linger.
//
// # Steps
//
//  1. Steps are aligned to multiples of the step since the Unix epoch, and depend only on the time
//     and the data. Every node returns the same steps, also after a restart, so a client can resume
//     from the last step that it received.
//  2. A step is evaluated once it is Options.Delay old.
//  3. Samples that arrive later, within Options.Horizon, cause it to be re-evaluated. It is sent
//     again only if its values have changed.
//  4. The revision of a correction is the age of the step in milliseconds, so revisions also increase
//     when another process takes over.
//  5. A long series of corrections is interleaved with new steps and with other evaluations.
//  6. HA deduplication (package pair) chooses one replica per time bucket. Steps that have been sent
//     are not corrected if newer samples change that choice.
//
// A client that resumes receives the steps within the horizon before its cursor again, because they
// may have been corrected and a node does not know what other nodes have sent. These steps come from
// memory if the client was disconnected for less than the horizon, and from a query otherwise.
//
// Range queries compute a backfill up to the cursor, and further if the ring has advanced in the
// meantime (fill.go). Subscribers that wait for the same steps share one query.
//
// # Changes beyond the horizon
//
// Older steps are not re-evaluated, because only the client knows which of them it still has. Instead,
// [Subscription.TakeChanged] and Result.Changed report their range, and the client queries it again
// (changed.go). An evaluation merges all such changes into at most one notice per ten seconds.
//
//   - For a late or overwritten sample, the range is the steps that can read it. Feeds are restricted to
//     the scope, so samples outside it cause no notice.
//   - A correction that could not be computed in time becomes a notice (correct.go).
//   - If the changes are unknown, the range is all steps beyond the horizon. This applies after a feed has
//     lost samples or was reset or reopened, once per minute without feeds, after a resume, and if a slow
//     subscriber has missed a correction or a notice. The storage's record of changes is not used to
//     narrow it, because that includes other scopes. The query cache does use it for the range query.
//
// # Evaluation modes
//
// Incremental mode (incremental.go) handles a plain selector, optionally inside a range function and
// sum, count, avg, min, max or group. For native histograms, it also handles histogram_quantile,
// histogram_fraction, histogram_count, histogram_sum and histogram_avg (histograms.go). For each series
// it keeps the samples that any step within the horizon can need. It selects them once, and then
// extends them from the feed. Each step is computed from its whole window, with Prometheus' arithmetic
// and in Prometheus' order. A running total would drift, and would be wrong for late samples, counter
// resets and NaN. The query engine computes the steps that have duplicate label sets, mix floats and
// native histograms, or pass histograms to an operation such as max. If that happens repeatedly, or
// the windows exceed Options.MaxSamples, the evaluation switches to stepped mode.
//
// Stepped mode (stepped.go) handles all other PromQL. It runs an instant query per step, or one range
// query if several steps are due and the result does not depend on the range. One feed per selector
// shows which closed steps late samples can change (reach.go, track.go). If an expression has too many
// selectors or series for that, all steps within the horizon are re-evaluated periodically.
//
// In both modes, an evaluation that is behind catches up on as many steps as the ring holds, also
// after a storage outage. It skips steps only if it remains too slow, and then reports them.
//
// Samples mode (samples.go) forwards raw samples, grouped by timestamp. Its backfill relies on the
// feed receiving each sample before a selection can return it: it selects the stored samples, polls
// the feed, and omits from the backfill whatever the feed delivered. A gap in the feed is filled in
// the same way, as if a client resumed just before the gap, omitting the samples in the ring.
//
// # Scheduling
//
// One goroutine (schedule.go) passes the evaluations that are due (evaluation.go) to two worker
// pools, so that in-memory (light) work does not wait behind storage reads (heavy work). Heavy work
// consists of queries, backfills, and loading the windows when an evaluation starts or its feed has
// lost samples. A light run that encounters such work leaves the rest to a heavy run. An evaluation
// runs on one worker at a time, and a feed that wakes it only adds it to the queue.
//
// # Memory
//
// Each evaluation is a read of Options.Budget that takes no slot, and is charged for its state after
// every run (memory.go). All evaluations together can keep three quarters of the budget, and a client
// can keep as much of that as it leaves free. From half of this amount on, its evaluations shorten their
// rings and switch to stepped mode without feeds. An evaluation ends with an error if it still does not
// fit, or if the budget evicts it.
//
// # Clusters
//
// In a cluster, a Hub uses the Feeder and FeedReader of cluster.Node. Windows contain the samples
// that this node has applied or, for a remote shard, those of the node that serves the feed. Stepped
// evaluations and backfills use leader consistency. Steps are delayed while a feed is incomplete
// (FeedBatch.Lacks), because they could not be corrected after the horizon. If a shard moves or its
// node fails, the feed is reset and the evaluation selects its windows again.
//
// # Concurrency
//
//   - A Hub is safe for concurrent use. A Subscription must be used by one goroutine at a time.
//   - Workers call Request.Wake without holding a lock, possibly once more while Close returns.
//   - Events are shared between subscribers and must not be modified.
//   - Hub.Close waits for all goroutines.
//   - The package accesses storage only through package model.
package live
