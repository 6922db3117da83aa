package kube

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"sync"

	"github.com/strandline-db/strandline/wal/vfs"
)

// validSpecs has the last valid spec of each object, which stays in use after a bad edit. It is saved in a file, because
// a rollout would otherwise disable that version. It is safe for concurrent use.
type validSpecs struct {
	file string // can be empty

	mu struct {
		sync.Mutex
		specs   map[string]json.RawMessage // by ID.String; also the content of the file
		unsaved bool
	}
}

// load reads the file, if it exists.
func (v *validSpecs) load() error {
	text, err := os.ReadFile(v.file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var specs map[string]json.RawMessage
	if err := json.Unmarshal(text, &specs); err != nil {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.mu.specs = specs
	return nil
}

// get returns nil if no version of the object has been valid.
func (v *validSpecs) get(id ID) []byte {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.mu.specs[id.String()]
}

func (v *validSpecs) set(id ID, spec []byte) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.mu.specs == nil {
		v.mu.specs = map[string]json.RawMessage{}
	}
	v.mu.unsaved = v.mu.unsaved || !bytes.Equal(v.mu.specs[id.String()], spec)
	v.mu.specs[id.String()] = spec
}

// retain removes the specs of all other objects.
func (v *validSpecs) retain(objects []Object) {
	exists := make(map[string]bool, len(objects))
	for _, o := range objects {
		exists[o.ID.String()] = true
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	before := len(v.mu.specs)
	maps.DeleteFunc(v.mu.specs, func(id string, _ json.RawMessage) bool { return !exists[id] })
	v.mu.unsaved = v.mu.unsaved || len(v.mu.specs) < before
}

// save writes the file if the specs have changed. It must not be called concurrently with itself.
func (v *validSpecs) save() error {
	v.mu.Lock()
	unsaved := v.mu.unsaved
	v.mu.unsaved = false
	specs := maps.Clone(v.mu.specs)
	v.mu.Unlock()
	if !unsaved || v.file == "" {
		return nil
	}
	text, err := json.Marshal(specs)
	if err == nil {
		err = vfs.WriteFile(vfs.OS{}, v.file, text)
	}
	if err != nil {
		_ = os.Remove(v.file + vfs.TempSuffix) // on a full disk, the storage needs that space
		v.mu.Lock()
		v.mu.unsaved = true
		v.mu.Unlock()
	}
	return err
}
