package shard

import "context"

// OfferedBytes returns the disk space that Install needs for an offer's data, by Tier.
func OfferedBytes(data []byte) (bytes [3]int64, err error) {
	m, _, err := splitOffer(data)
	if err != nil {
		return bytes, err
	}
	if m.Table != nil {
		bytes[Hot] = m.Table.Size
	}
	for _, b := range m.Blocks {
		bytes[min(b.Tier, Cold)] += b.Bytes + b.RollupBytes
	}
	return bytes, nil
}

// DropFetched deletes the blocks that an interrupted Install or Repair has kept for its next attempt. It cancels a repair
// that is in progress.
func (s *Shard) DropFetched(ctx context.Context) error { return s.blocks.discardDownloads(ctx) }

// discardDownloads implements Shard.DropFetched.
func (bs *blockSet) discardDownloads(ctx context.Context) error {
	if err := bs.lock(ctx); err != nil {
		return err
	}
	defer bs.maintain.give()
	bs.stopDownload()
	return bs.removeFiles(func(_ Tier, name string) bool { return fetchedBlock.MatchString(name) })
}

// IsWrite reports whether an operation stores samples.
func IsWrite(op []byte) bool { return len(op) > 0 && op[0] == opWrite }
