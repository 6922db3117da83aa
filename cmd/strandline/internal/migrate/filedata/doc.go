// Package filedata reads CSV and InfluxDB line protocol files of any size for `strandline import`.
//
// Open examines the start of the file to find out how to read it. If more than one interpretation is
// possible, it fails before any sample is emitted, with an error that names the flag to use. After that,
// invalid lines are skipped and counted, and Reader.Err reports them.
//
// A Reader returns the file in parts whose boundaries depend only on the file and the options, so that
// an interrupted import can skip the parts that are already stored. Samples are grouped by series in a
// buffer of bounded size, because the server stores runs of samples much faster than single ones.
//
// Overwrites finds samples that replace each other, in a file of any format. It uses a temporary file.
//
// Line protocol is parsed by package ingest, so series get the same names as with the write endpoint.
// This package only finds the boundaries of the points and the context in an influx_inspect export.
//
// A Reader starts no goroutines and is not safe for concurrent use.
package filedata
