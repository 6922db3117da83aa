// Package ownseries records which stored series are the metrics of this installation, so that the built-in alerts and
// dashboards can ignore those of other Strandline servers.
//
// The job label cannot decide that, because anyone can send job="strandline". A marker label is no solution either. On the
// own series, it would split their history and change the labels of alerts. On the others, it would make stored data
// differ from its source. The self-scrape therefore reports what it writes. A series is an own series if both of these hold:
//
//   - Its instance and node are those of a target: a current or former node, on either side of a standby pair.
//   - It has no label that the self-scrape does not write for its metric. Servers that listen on 0.0.0.0 have the same
//     instance, so another server can differ only in an external label, or in the label of a team's scope.
//
// A sample with exactly the labels of an own series belongs to that series. Only the scope of its sender can prevent that.
//
// [Set.Scope] applies the definition to rules. The web UI uses live queries and label lists, which support only matchers,
// so it adds those of /api/v1/status/own_series to its selectors.
//
// # Earlier versions
//
// Version 0.7.0 records nothing. Its nodes are known from the cluster map, and its labels from a fixed list. The targets
// that exist only in its history are searched for once. That is an inference, so alerts do not use the result.
//
// # Record
//
// The record rules/own-series is a JSON object. Entries are only added, but only the newest 256 targets are kept.
//
//	targets   [{"instance": "10.0.0.1:9595", "node": "n1"}], oldest first; a standalone server has no node
//	labels    {"METRIC": ["LABEL"]}, without job, instance, node and the labels of version 0.7.0
//	earlier   like targets, from the search
//	searched  true once the search has succeeded
//
// A Set is safe for concurrent use once it has started.
package ownseries
