package engine

import "github.com/strandline-db/strandline/shard"

// RewriteKeys appends a copy of a write operation with other series keys to dst; see package shard.
//
// Cluster only.
func RewriteKeys(dst, op []byte, replace func(key []byte) (number uint32, newKey []byte)) (_ []byte, ok bool) {
	return shard.RewriteKeys(dst, op, replace)
}

// Number returns the number of the active series with a key, or 0. Like a result of Translate, it is valid only in
// this shard's log.
func (r *Replica) Number(key []byte) uint32 { return r.s.Number(key) }

// EvictedNumbers returns the series numbers that an operation invalidates; see Evicts.
//
// Cluster only.
func EvictedNumbers(op []byte) []uint32 { return shard.EvictedNumbers(op) }

// CompleteStarts sets the unknown start timestamps of deltas in another node's write operation; see package shard.
//
// Cluster only.
func (r *Replica) CompleteStarts(op []byte) []byte { return r.s.CompleteStarts(op) }

// ScannedWrite is a write operation that can be merged with others; see package shard.
//
// Cluster only.
type ScannedWrite = shard.ScannedWrite

// ScanWrite parses an operation. ok is false unless it is a valid write with a sample.
//
// Cluster only.
func ScanWrite(op []byte) (_ ScannedWrite, ok bool) { return shard.ScanWrite(op) }

// MergeWrites appends an operation with the series of all writes to dst; see package shard.
//
// Cluster only.
func MergeWrites(dst []byte, writes []*ScannedWrite) []byte { return shard.MergeWrites(dst, writes) }
