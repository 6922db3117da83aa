// Package soaktest runs a node for months of virtual time, and checks that its resources level off. It has only tests,
// which need their own process because they measure the heap.
//
// The node has storage, remote write, queries, live queries and rules, with all of their background loops. It has no
// listener, scraper or cluster, whose timers are too short to simulate a year.
package soaktest
