package shard

import "time"

// Deprecated: Use [FrozenHead].
type Cut = FrozenHead

// Deprecated: Use [Dedup].
type Choice = Dedup

// Deprecated: Use [AppendDedupOp].
func AppendChooseOp(dst []byte, t int64, label string) []byte { return AppendDedupOp(dst, t, label) }

// Deprecated: Use [Shard.DueDedup].
func (s *Shard) DueChoice(now time.Time, label string) (t int64, due bool) {
	return s.DueDedup(now, label)
}

// Deprecated: Hasten has no effect, because flushes do not wait for compactions.
func (s *Shard) Hasten() {}
