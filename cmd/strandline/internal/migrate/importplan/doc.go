// Package importplan makes imported series continue the series of the destination, instead of splitting or
// duplicating them.
//
// A Pipeline is the transfer.Filter that all sources share. For each series, it applies these steps in order:
//
//  1. It converts the labels le and quantile to the format that the destination uses.
//  2. It applies relabeling rules, and fails if two series that overlap in time get the same labels.
//  3. It remembers some scrape targets, whose labels Findings compares with those in the destination.
//  4. It omits the samples from periods in which the destination has its own samples of the series.
//
// A dry run uses the same Pipeline, and counts its output instead of sending it. DecideExternalLabels runs before
// the Pipeline, because only the source can distinguish an external label from a stored one.
//
// The package only reads from the destination, through its HTTP API. Its memory does not grow with the size of
// the import. Nothing in it is safe for concurrent use.
package importplan
