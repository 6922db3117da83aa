// Package interleaving decides from the samples of a series whether several senders write to it, and which samples to
// keep. It has no state and does no I/O.
//
// Remote write does not identify its sender, and the senders of a series can use different nodes or one proxy. The
// samples are therefore the only evidence that all nodes have. [Detect] accepts two kinds:
//
//   - A start timestamp returns twice after another one. A restart never returns to an earlier start.
//   - A counter has two schedules: its highest values arrive at a regular interval, with lower values between them.
//
// One sender can have the second pattern too, with a gauge that is named like a counter or with the progress of a periodic
// job. To reject its samples would lose data, so the values of both schedules must rise, and evenly spaced samples need
// twice as many rounds.
//
// The sender with the oldest start keeps the series, or else the one with the highest values. That does not depend on the
// order of arrival, so all nodes choose the same sender without coordination.
package interleaving
