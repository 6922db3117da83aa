// Package wasteapi serves the routes for metric costs, metric usage, drops and the relabeling dry run. It combines
// the stored metric names with the data of a [Source], which cmd/strandline/internal/waste implements.
//
// The preview of a drop evaluates rules and panels twice, with query engines whose readers apply the drops to the
// stored series (dropreader.go, compare.go).
//
// The handlers are not in that package because they need the internal packages of the server. They keep no state, charge
// the memory budget of the request, and are safe for concurrent use.
package wasteapi
