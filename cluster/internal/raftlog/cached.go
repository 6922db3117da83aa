package raftlog

import (
	"sync"

	"github.com/hashicorp/raft"
)

// Cached is a Store with its newest entries in memory.
type Cached struct {
	*Store
	share func() int // bytes
	mu    struct {
		sync.Mutex
		entries map[uint64]*raft.Log
		first   uint64 // of entries; those from first to last are all there
		last    uint64
		bytes   int
	}
}

// NewCached returns a Cached that keeps as many bytes of entries as share says at the time.
func NewCached(s *Store, share func() int) *Cached {
	c := &Cached{Store: s, share: share}
	c.clearLocked()
	return c
}

func (c *Cached) clearLocked() {
	c.mu.entries = map[uint64]*raft.Log{}
	c.mu.first, c.mu.last, c.mu.bytes = 1, 0, 0
}

// GetLog implements raft.LogStore.
func (c *Cached) GetLog(index uint64, l *raft.Log) error {
	c.mu.Lock()
	e := c.mu.entries[index]
	c.mu.Unlock()
	if e == nil {
		return c.Store.GetLog(index, l)
	}
	*l = *e
	return nil
}

// StoreLog implements raft.LogStore.
func (c *Cached) StoreLog(l *raft.Log) error { return c.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (c *Cached) StoreLogs(ls []*raft.Log) error {
	if err := c.Store.StoreLogs(ls); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, l := range ls {
		if l.Index != c.mu.last+1 {
			c.clearLocked()
			c.mu.first = l.Index
		}
		c.mu.entries[l.Index], c.mu.last = l, l.Index
		c.mu.bytes += len(l.Data)
	}
	for share := c.share(); c.mu.bytes > share && c.mu.first < c.mu.last; {
		c.mu.bytes -= len(c.mu.entries[c.mu.first].Data)
		delete(c.mu.entries, c.mu.first)
		c.mu.first++
	}
	return nil
}

// DeleteRange implements raft.LogStore.
func (c *Cached) DeleteRange(first, last uint64) error {
	c.mu.Lock()
	c.clearLocked()
	c.mu.Unlock()
	return c.Store.DeleteRange(first, last)
}
