// Package mempool shares the memory limit of a server between its consumers.
//
// Each consumer enforces its own limit. The Pool measures all of them many times per second, and sets each limit
// to the consumer's floor plus what the others leave free. No write or read takes a lock of the pool.
//
// In order of priority, memory goes to:
//
//  1. The floors of reads, writes, jobs and caches. State cannot use them, because it cannot be taken back.
//  2. State: series, scrape targets and the state of rules. Series also leave the others room to grow by half,
//     and leave room for the largest rule evaluation (reserve.go).
//  3. Writes and scrapes in flight, and background jobs. Neither lowers the limit of series.
//  4. Reads. If the consumers above need their memory, the largest are canceled.
//  5. Caches, which shrink first.
//
// Memory that no consumer reports, such as Kubernetes objects or the Raft log cache, is measured on the heap and
// counts as state. A feature therefore costs only the memory that it uses.
//
// An eighth of the limit is headroom for the garbage collector and for the time between two measurements. If the
// heap uses it up nevertheless, the pool cancels the largest running read. Jobs may exceed the
// headroom by a twentieth of the limit before that happens. If garbage takes the heap beyond the limit, reads and
// jobs pause until it has been collected (throttle.go).
package mempool
