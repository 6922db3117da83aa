// Package ingest receives samples over remote write 1.0 and 2.0, and through the write APIs of InfluxDB
// and the Pushgateway. It also implements the text formats for import and export.
//
// A remote write body is decompressed into pooled memory and scanned in place. The columns of a
// model.Batch are filled without allocating per series or sample. For 1.0, a series key references the
// label bytes in the message; for 2.0, it is assembled from the symbol table. Labels are not decoded
// here. The storage validates the key, for new series only.
//
// A text is read line by line (records.go). The scanner of its format lists the labels of a line without copying them
// (expositionscan.go, influxscan.go, jsonscan.go), and one builder turns the labels of every format into the series key
// (keybuilder.go). The libraries that define the formats are only the oracles of the tests.
//
// Every request has a budget (see budget.go):
//
//  1. Memory for decompression and decoding is reserved from Options.Memory before it is allocated.
//  2. The labels and samples that a body expands to are limited in proportion to its size.
//  3. Decoding and storing stop when the client disconnects.
//
// Batches of all protocols pass through Request.append, which applies relabeling, the scope and quotas.
// Messages from a queue are merged into larger batches first (see messages.go). CheckScraped applies
// the same limits to scrape responses, which Prometheus' own parsers decode.
//
// A batch passed to an Appender is valid only until Append returns, because later requests reuse its
// memory. Handler is safe for concurrent use and leaves no goroutine running.
//
// Embedders may use only New and Options, as the example of package collect does.
package ingest
