// Package reduce turns the samples of a series into the few entries that a query needs from each of
// its windows, as model.Series.ReadWindows specifies.
//
// The starts and ends of all windows divide time into cells, so all samples of a cell are in the same
// windows. A [Reducer] receives decoded samples, rollups and chunk statistics in time order, and
// emits about two entries per cell. Its output therefore depends on the number of steps rather than
// on the length of the series. A Reducer is not safe for concurrent use.
//
// A product is converted to float64 before it is added, so that arm64 does not fuse the two and round differently.
package reduce
