package shard

import "slices"

// labelPresence records whether any series of a block has a label.
type labelPresence struct {
	name    string
	present bool
}

// knownLabel returns an earlier result of hasLabel, which may be from before a restart.
func (b *liveBlock) knownLabel(name string) (present, known bool) {
	if last := b.replicaLabel.Load(); last != nil && last.name == name {
		return last.present, true
	}
	return false, name == b.ref.AbsentLabel
}

// mayHaveLabel returns false if no series of the block has the label. It does no I/O.
func (b *liveBlock) mayHaveLabel(name string) bool {
	if present, known := b.knownLabel(name); known {
		return present
	}
	return b.r == nil || b.r.MayHave(name)
}

// hasLabel reports whether a series of the block has the HA replica label, or the block cannot be read. Periodic
// tasks call it for all blocks, so it remembers the result.
func (b *liveBlock) hasLabel(name string) bool {
	if present, known := b.knownLabel(name); known {
		return present
	}
	if b.r == nil {
		return true
	}
	names, err := b.r.Names()
	if err != nil {
		return true
	}
	present := slices.Contains(names, name)
	b.replicaLabel.Store(&labelPresence{name, present})
	return present
}

// recordAbsentLabels copies the negative results of hasLabel from the blocks of a view to their manifest entries.
func recordAbsentLabels(refs []BlockRef, v *view) {
	absent := map[string]string{}
	for _, b := range v.blocks {
		if last := b.replicaLabel.Load(); last != nil && !last.present {
			absent[b.ref.Name] = last.name
		}
	}
	for i := range refs {
		if label, found := absent[refs[i].Name]; found {
			refs[i].AbsentLabel = label
		}
	}
}
