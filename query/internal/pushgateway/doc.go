// Package pushgateway finds the series of Pushgateway clients that instant selectors no longer return.
//
// A Pushgateway exposes the last push until it is deleted. Strandline stores each push once, so its series become
// stale after the lookback delta, and an alert on the last success of a batch job would never fire.
//
// Each push also stores push_time_seconds with the labels of its group, and with its own timestamp as the value. An
// Index reads these samples from the storage, so it needs no state of its own and is the same on every node. The
// series of a push are those with the group's labels and a sample at that timestamp. A scraped Pushgateway has the
// same metric, but with earlier values, and is ignored.
//
// One goroutine may call Refresh. Find reads only memory, and is safe for concurrent use.
package pushgateway
