// Package increments converts the samples of a counter to what each adds to it. The sum of the increments in a window is
// the result of exact_increase.
//
// An increment depends only on its sample and the previous one, and never on a window, so adjacent windows add up.
// sample.go has the rules. A [Reader] serves one selector, and finds the samples that precede its time range with further
// selections (previous.go), which it holds until it is closed. It is safe for concurrent use, and modifies only the
// columns of each call.
package increments
