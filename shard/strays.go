package shard

import (
	"path"
	"regexp"
	"slices"
)

// These patterns match the names of the files that a shard creates. It deletes no other files.
var (
	// strayBlock matches blocks, their rollups, and the temporary files of writing, fetching and tiering them.
	strayBlock = regexp.MustCompile(`^[0-9a-f]{16}\.((blk|rollup\.tbl|staged)(\.tmp)?|(fetched|(blk|staged)\.scratch)\.tmp)$`)
	// strayState matches series tables and the temporary files in the shard's main directory.
	strayState = regexp.MustCompile(`^((series-[0-9a-f]{16}[^.]*|spare)\.tbl(\.tmp)?|MANIFEST\.tmp)$`)
	// fetchedBlock matches fetched blocks that are not in use yet.
	fetchedBlock = regexp.MustCompile(`^[0-9a-f]{16}\.fetched$`)
	// superseded matches fetched blocks that were never used, and quarantined files.
	superseded = regexp.MustCompile(`^([0-9a-f]{16}\.fetched|(MANIFEST|[0-9a-f]{16}\.blk|(series-[0-9a-f]{16}[^.]*|spare)\.tbl)\.damaged)$`)
)

// removeStrays deletes the shard's own files that the manifest does not list. A crash leaves such
// files between writing and committing them, or between committing and removing their inputs.
//
// A listed name is kept in every tier, so that swapped or aliased directories lose nothing. While a
// listed block is missing, unlisted blocks are kept too: they may be the only copy of its samples.
// Their names are then reserved, so that no new block replaces them.
func (bs *blockSet) removeStrays() error {
	listed := map[string]bool{spareName: bs.manifest.Table.hasSpare()}
	for _, name := range bs.manifest.names() {
		listed[name], listed[rollupName(name)] = true, true
	}
	_, missing := bs.missing()
	incomplete := slices.Max(missing[:]) > 0
	return bs.removeFiles(func(t Tier, name string) bool {
		if no, isBlock := blockNumber(name); isBlock && incomplete {
			bs.nextBlock.Store(max(bs.nextBlock.Load(), no+1))
			return false
		}
		return !listed[name] && (strayBlock.MatchString(name) || t == Hot && strayState.MatchString(name))
	})
}

// dropFetched removes the files that failed installations and quarantines have left.
func (bs *blockSet) dropFetched() error {
	return bs.removeFiles(func(_ Tier, name string) bool { return superseded.MatchString(name) })
}

func (bs *blockSet) removeFiles(match func(t Tier, name string) bool) error {
	for _, t := range []Tier{Hot, Warm, Cold} {
		names, err := bs.opts.FS.List(bs.opts.tierDir(t))
		if err != nil {
			return err
		}
		for _, name := range names {
			if !match(t, name) {
				continue
			}
			file := path.Join(bs.opts.tierDir(t), name)
			bs.opts.Logger.Info("removing a file that the manifest does not list", "path", file)
			if err := bs.opts.FS.Remove(file); err != nil {
				return err
			}
		}
	}
	return nil
}
