package shard

import (
	"bytes"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
)

// cursor is a position in one block.
type cursor struct {
	*block.Scan
	b    *liveBlock
	next uint32 // ordinal
	end  bool
}

// keyMerge visits the distinct keys of several blocks, in the order in which blocks store them.
type keyMerge struct {
	blocks      *blockSet
	cursors     []*cursor // oldest in the log first
	current     []*cursor // those at the current key; all of them before the first key
	key         []byte    // valid until the next call of advance
	skipCorrupt bool
}

// add adds a block before the first call of advance.
func (m *keyMerge) add(b *liveBlock) {
	c := &cursor{b: b, Scan: b.r.Scan()}
	m.cursors = append(m.cursors, c)
	m.current = append(m.current, c)
}

// advance moves to the next key, and reports whether there is one.
func (m *keyMerge) advance() (bool, error) {
	for _, c := range m.current {
		if err := m.step(c); err != nil {
			return false, m.blocks.suspect(c.b, err)
		}
	}
	m.current = m.current[:0]
	for _, c := range m.cursors {
		if c.end {
			continue
		}
		order := -1
		if len(m.current) > 0 {
			order = bytes.Compare(c.Key, m.key)
		}
		if order < 0 {
			m.current = m.current[:0]
			m.key = c.Key
		}
		if order <= 0 {
			m.current = append(m.current, c)
		}
	}
	return len(m.current) > 0, nil
}

// step moves a cursor to its next series.
func (m *keyMerge) step(c *cursor) error {
	if err := c.b.r.Load(); err != nil {
		c.end = true
		return m.unlessSkipped(err)
	}
	for int(c.next) < c.b.r.Meta().Series {
		err := c.Seek(c.next)
		c.next++
		if err == nil || m.unlessSkipped(err) != nil {
			return err
		}
	}
	c.end = true
	return nil
}

func (m *keyMerge) unlessSkipped(err error) error {
	if m.skipCorrupt && model.IsDamage(err) {
		return nil
	}
	return err
}
