// Package exhaustion estimates when the error budget of an SLO runs out.
//
// The estimate assumes that the events and the errors of the last hour continue at the same rate. The window of an SLO is
// rolling, so old events leave it meanwhile: old errors return their part of the budget, and old good events take theirs
// with them. A budget can therefore last although it is nearly spent, and run out although the burn rate is below 1.
//
// The package only computes. It has no state, and does not modify or retain its input.
package exhaustion
