package shard

import "testing"

// TestLargeBlocksWait flushes into one window a hundred times: a byte is written again a few times, and
// blocks stay few.
func TestLargeBlocksWait(t *testing.T) {
	const flushes, size, mergeAt = 100, 30 << 20, 8
	var blocks []BlockRef
	var rewritten int64
	for range flushes {
		blocks = append(blocks, BlockRef{Bytes: size})
		if group := newestAlike(blocks); len(group) >= mergeAt {
			var merged BlockRef
			for _, b := range group {
				merged.Bytes += b.Bytes
			}
			blocks, rewritten = append(blocks[:len(blocks)-len(group)], merged), rewritten+merged.Bytes
		}
		if len(blocks) > 2*mergeAt {
			t.Fatalf("%d blocks", len(blocks))
		}
	}
	if times := float64(rewritten) / (flushes * size); times > 3 {
		t.Errorf("all was written again %.1f times", times)
	}
}
