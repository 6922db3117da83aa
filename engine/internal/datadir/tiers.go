package datadir

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline-db/strandline/shard"
)

// tierRoot returns the configured directory of the warm or cold tier, or "".
func (o *Options) tierRoot(t shard.Tier) string {
	if t == shard.Warm {
		return o.WarmDir
	}
	return o.ColdDir
}

// ShardDirs returns options that locate the files of shard i of the data directory dir.
func (o *Options) ShardDirs(dir string, i int) shard.Options {
	s := shard.Options{ID: i, Dir: path.Join(dir, ShardPath(i)), FS: o.FS}
	if o.WarmDir != "" {
		s.WarmDir = path.Join(o.WarmDir, ShardName(i))
	}
	if o.ColdDir != "" {
		s.ColdDir = path.Join(o.ColdDir, ShardName(i))
	}
	return s
}

// VerifyTiers fails unless the warm and cold tiers are where the options specify. It only reads.
func (c *Claim) VerifyTiers() error {
	for _, t := range []shard.Tier{shard.Warm, shard.Cold} {
		c.addTier(t)
	}
	for _, d := range c.tiers {
		if err := c.verifyOwner(d); err != nil {
			return err
		}
	}
	for _, t := range []shard.Tier{shard.Warm, shard.Cold} {
		if err := c.verifyPresent(t); err != nil {
			return err
		}
	}
	return nil
}

// addTier records the directory of a tier. Both tiers may share a directory, and a tier may use the
// data directory itself, which has an owner file and a lock already.
func (c *Claim) addTier(t shard.Tier) {
	fsys, root := c.opts.FS, c.opts.tierRoot(t)
	if root == "" {
		return
	}
	if c.self.Tiers == nil {
		c.self.Tiers = map[string]tierLink{}
	}
	c.self.Tiers[t.String()] = tierLink{Path: absolutePath(fsys, root)}
	switch {
	case sameDir(fsys, root, c.dir), sameDir(fsys, root, path.Join(c.dir, "shards")):
	case len(c.tiers) > 0 && sameDir(fsys, root, c.tiers[0].path):
		c.tiers[0].tiers = append(c.tiers[0].tiers, t)
	default:
		c.tiers = append(c.tiers, &tierDir{path: root, tiers: []shard.Tier{t}})
	}
}

// recorded returns what the data directory recorded about a tier at its last start.
func (c *Claim) recorded(t shard.Tier) tierLink {
	if c.found == nil {
		return tierLink{}
	}
	return c.found.Tiers[t.String()]
}

// verifyOwner checks the owner file of a tier directory, if it has one. It sets d.token if the
// directory is the one that the data directory used last, and otherwise verifies its contents.
func (c *Claim) verifyOwner(d *tierDir) (err error) {
	fsys := c.opts.FS
	if d.found, err = c.readValidOwner(d.path); err != nil {
		return err
	}
	o := d.found
	switch {
	case IsBackup(fsys, d.path):
		return d.errorf("is a backup; each node needs its own tier directories")
	case Exists(fsys, path.Join(d.path, FormatName)) || o != nil && o.has(roleData):
		return d.errorf("is the data directory of another store; each node needs its own tier directories")
	case o == nil:
		return c.verifyContents(d)
	}
	current := !slices.ContainsFunc(d.tiers, func(t shard.Tier) bool { return !slices.Contains(c.recorded(t).Tokens, o.Token) })
	ours := c.found != nil && o.Store == c.found.Store
	if other := c.otherDataDir(o); other != nil && sameDir(fsys, other.Tiers[o.Roles[0]].Path, d.path) && (ours || current) {
		return d.errorf("is in use by the data directory %s, of which %s is a copy; copy the tier directories too or, if the data was moved, remove or rename %[1]s", o.Data, c.dir)
	}
	switch {
	case c.found == nil && o.Data == c.self.Data:
		return d.errorf("belongs to %v, but %s has no valid %s; if the data directory was emptied or restored, use an empty tier directory; if only that file was lost, delete %s",
			o, c.dir, OwnerName, path.Join(d.path, OwnerName))
	case !ours && !current:
		return d.errorf("belongs to %v; each node needs its own tier directories, and a restored backup needs none; if that data directory is permanently gone, empty this directory", o)
	case !slices.ContainsFunc(d.roles(), o.has):
		return d.errorf("holds the %s tier; check whether warm-dir and cold-dir are swapped", strings.Join(o.Roles, " and "))
	case current:
		d.token = o.Token
		return nil
	}
	return c.verifyContents(d)
}

// survey applies one of the methods of shard.Survey to tier t of every shard that has a directory
// in the data directory or in the tier.
func (c *Claim) survey(v *shard.Survey, o *Options, t shard.Tier, add func(*shard.Survey, shard.Options, shard.Tier) error) error {
	names, err := ListDir(o.FS, path.Join(c.dir, "shards"))
	if root := o.tierRoot(t); root != "" && err == nil {
		var more []string
		more, err = ListDir(o.FS, root)
		names = append(names, more...)
	}
	if err != nil {
		return err
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if i, err := strconv.Atoi(name); err != nil || i < 0 || i >= MaxShards || ShardName(i) != name {
			continue
		} else if err := add(v, o.ShardDirs(c.dir, i), t); err != nil {
			return err
		}
	}
	return nil
}

// verifyPresent fails if all blocks of a tier are missing, which more likely means that they are
// elsewhere than that they are lost.
func (c *Claim) verifyPresent(t shard.Tier) error {
	var v shard.Survey
	if err := c.survey(&v, c.opts, t, (*shard.Survey).Count); err != nil || v.Listed == 0 || v.Present > 0 {
		return err
	}
	now, before := c.self.Tiers[t.String()].Path, c.recorded(t).Path
	moved := c.found != nil && now != before
	at := slices.IndexFunc(c.tiers, func(d *tierDir) bool { return slices.Contains(d.tiers, t) })
	switch {
	case c.recovering && !moved:
		return nil
	case at >= 0 && c.tiers[at].token == "", at < 0 && moved:
		// This is not the directory that was used last.
	case v.Listed-v.Tiered <= 1, c.found != nil && c.opts.Replicated:
		return nil // Quarantine and repair handle it like any missing block.
	}
	remedy := "if the tier is permanently lost, run `strandline recover` with the same directories"
	if c.opts.Replicated {
		remedy = "if the tier is permanently lost and other nodes have its data, empty this node's data and tier directories so that it rejoins the cluster"
	}
	if before != "" && moved {
		remedy = fmt.Sprintf("the last start used %s", before)
	} else if inside, err := c.blocksInDataDir(t); err != nil {
		return err
	} else if inside {
		remedy = insideRemedy(t)
	}
	return fmt.Errorf("%v-dir %q: %w (%d listed); check that the disk is mounted and that the setting has not changed; %s", t, c.opts.tierRoot(t), ErrTierMissing, v.Listed, remedy)
}

// blocksInDataDir reports whether blocks of tier t are in their default place, as after a restore.
func (c *Claim) blocksInDataDir(t shard.Tier) (bool, error) {
	var v shard.Survey
	err := c.survey(&v, &Options{FS: c.opts.FS}, t, (*shard.Survey).Count)
	return v.Present > 0, err
}

func insideRemedy(t shard.Tier) string {
	return fmt.Sprintf("the %v blocks are in the data directory: start without %[1]v-dir, or move each shards/NNN/%[1]v to NNN in a new %[1]v-dir", t)
}

// verifyContents fails unless a directory without a current token matches the manifests.
func (c *Claim) verifyContents(d *tierDir) error {
	var v shard.Survey
	for _, t := range d.tiers {
		if err := c.survey(&v, c.opts, t, (*shard.Survey).Count); err != nil {
			return err
		}
		// A restored backup lists the same blocks as the store from which it was made.
		if inside, err := c.blocksInDataDir(t); err != nil {
			return err
		} else if inside && c.found == nil {
			return d.errorf("cannot be shown to belong to this store, because %s", insideRemedy(t))
		}
	}
	if err := c.survey(&v, c.opts, d.tiers[0], (*shard.Survey).Verify); err != nil {
		return err
	}
	if len(v.Swapped) > 0 {
		return d.errorf("holds blocks of another tier, such as %s; check whether warm-dir and cold-dir are swapped", v.Swapped[0])
	}
	// Only a store that already uses a directory for both may mix blocks and backups.
	shared := v.Verified > 0 || c.opts.BackupDir != "" && sameDir(c.opts.FS, d.path, c.opts.BackupDir) && Exists(c.opts.FS, path.Join(c.dir, FormatName))
	if d.found == nil && !shared && containsBackups(c.opts.FS, d.path) {
		return d.errorf("contains backups; use a separate directory for the tier")
	}
	unexplained := v.Foreign
	related := v.Verified > 0 && v.Present == v.Listed
	if !related {
		unexplained = append(unexplained, v.Replaced...)
	}
	if !c.recovering || v.Listed > 0 && v.Verified == 0 {
		unexplained = append(unexplained, v.Orphans...)
	}
	if len(unexplained) == 0 {
		return nil
	}
	return d.errorf("does not match the manifests in %s: they do not list %d of its files, such as %s; use the tier directory that belongs to this data directory, or move those files away if no store needs them",
		c.dir, len(unexplained), unexplained[0])
}
