// Package querytracker records the running queries in a file, so that the next start can log those that
// were running during a crash.
//
// The file is mapped into memory, so recording a query needs no system call, and the record survives
// the process. It consists of slots of 1 KiB. A slot is free if its first byte is zero. Otherwise it has
// tab-separated text up to the next zero byte: kind, client, rule, start time, time range and expression.
// The package is safe for concurrent use.
package querytracker

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/strandline-db/strandline/query"
)

const (
	slotBytes = 1 << 10
	slots     = 256
	// maxNameBytes limits the client and the rule, so that most of a slot is left for the expression.
	maxNameBytes = 128
)

// Tracker is an open file of running queries.
type Tracker struct {
	path string
	mu   struct {
		sync.Mutex
		data []byte // nil after Close
		used [slots]bool
	}
}

// Open logs the queries that the file at path still contains, and empties it.
func Open(path string, log *slog.Logger) (*Tracker, error) {
	old, _ := os.ReadFile(path) // it exists only after a crash
	for ; len(old) >= slotBytes; old = old[slotBytes:] {
		text, _, _ := bytes.Cut(old[:slotBytes], []byte{0})
		if f := strings.SplitN(string(text), "\t", 6); len(f) == 6 {
			log.Warn("query was running when the server crashed or was killed", "kind", f[0], "client", f[1], "rule", f[2], "since", f[3], "range", f[4], "query", f[5])
		}
	}
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	defer file.Close() // the mapping stays valid
	t := &Tracker{path: path}
	if err := fill(file); err != nil {
		return nil, err
	}
	t.mu.data, err = syscall.Mmap(int(file.Fd()), 0, slots*slotBytes, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	if err != nil {
		return nil, err
	}
	return t, nil
}

// fill writes the free slots, which unlike Truncate allocates their disk space. After one large write, Linux would cache
// the file as a single unit, and write all of it to the disk whenever a slot has changed.
func fill(file *os.File) error {
	free := make([]byte, slotBytes)
	for range slots {
		if _, err := file.Write(free); err != nil {
			return err
		}
	}
	return nil
}

// Track records a query until done is called. It omits the query if all slots are in use.
func (t *Tracker) Track(q query.ActiveQuery) (done func()) {
	var buf [slotBytes]byte
	b := buf[:0]
	for _, name := range [...]string{string(q.Source), q.Client, q.Rule} {
		b = append(append(b, name[:min(len(name), maxNameBytes)]...), '\t')
	}
	b = append(q.Since.UTC().AppendFormat(b, time.RFC3339), '\t')
	b = append(append(b, q.End.Sub(q.Start).String()...), '\t')
	b = append(append(b, q.Expr[:min(len(q.Expr), slotBytes-1-len(b))]...), 0)

	t.mu.Lock()
	defer t.mu.Unlock()
	for slot, used := range &t.mu.used {
		if !used {
			t.setLocked(slot, b)
			return func() {
				t.mu.Lock()
				defer t.mu.Unlock()
				t.setLocked(slot, []byte{0})
			}
		}
	}
	return func() {}
}

func (t *Tracker) setLocked(slot int, record []byte) {
	t.mu.used[slot] = len(record) > 1
	// A full copy-on-write file system or a disk error makes the write fault. The query must still run.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() { _ = recover() }()
	if t.mu.data != nil {
		copy(t.mu.data[slot*slotBytes:], record)
	}
}

// Close removes the file. It does nothing if t is nil or already closed.
func (t *Tracker) Close() error {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	data := t.mu.data
	if t.mu.data = nil; data == nil {
		return nil
	}
	return errors.Join(syscall.Munmap(data), os.Remove(t.path))
}
