// Package budget limits the memory and the concurrency of all reads in a process, and shares them
// fairly between clients. It also runs the background jobs.
//
// A read begins with Budget.Admit, which waits for a slot, or with Budget.Hold, which needs none. The
// returned context carries the Read, so that every layer can charge it for memory before allocating:
//
//	if err := budget.Of(ctx).Reserve(n); err != nil {
//		return err
//	}
//
// Storage calls Budget.Ensure, so a selection or label lookup is charged even if its context has no Read.
//
// # Memory
//
// One client can use three quarters of the budget. All clients together can use seven eighths; the rest
// is reserved for rules. A read that can be repeated may borrow up to 15/16 until another read needs the
// memory (see loan.go). A read that needs more than it can ever have fails immediately with a
// *model.LimitError. A read that does not fit now waits briefly, and then fails with model.ErrOverloaded.
// While it waits, it may evict another read by canceling its context (see Budget.victim).
//
// The capacity can change while reads run: Budget.SetCapacity evicts the largest reads if they no longer
// fit, and Budget.CancelLargest does so if the charges have missed some memory.
//
// A read that can be repeated (see Read.AllowRestart) does not fail for its client in either case. The
// oldest of such reads keeps its memory, and the others return to the queue and then run one at a time.
//
// Garbage is not charged. If it accumulates, Budget.Pause and Jobs.Pause stop the work that produces it.
//
// # Workers
//
// Work that uses several CPU cores must run through Workers. One worker always runs, and each further one only while
// the budget has spare memory for it (see grant.go). The memory of a read or a job is therefore bounded on any host.
// For the same reason, large buffers are reused through a Pool, and not through a sync.Pool.
//
// # Slots
//
// Each Class has its own slots and queue. A free slot goes to the client with the fewest running
// reads, and the last tenth of the slots only to clients that have none. A read that can be repeated
// passes the larger reads of its own client, as long as it stays small (see trial.go). A read that waits for
// the object store moves to a second set of slots, so that a slow store cannot starve reads of local data.
//
// # Jobs
//
// Work that runs in the background or at the request of an administrator is a job, and must run through Jobs.Run.
// Its context carries a Read, so it is charged like a read, and a Job, to which it reports its progress. The
// registry limits how many jobs run concurrently (jobslots.go), and postpones a job during which the process
// has died repeatedly (jobpostpone.go).
package budget
