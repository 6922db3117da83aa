package wiring

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// savedFilesPrefix is followed by a four-digit number. In that order, the values are the parts of a ZIP archive.
const savedFilesPrefix = "rules/embedded-files/"

var savedFilesTable = recordtable.Raw[[]byte](savedFilesPrefix)

// SaveFiles replaces the store's copy of the rules, SLOs and dashboards in files, which may be nil. As records, they reach the
// other nodes, backups and a standby if the data moves to the binary.
func SaveFiles(ctx context.Context, store model.RecordStore, files fs.FS) error {
	archive, err := archiveOf(files)
	if err != nil || bytes.Equal(archive, SavedArchive(store)) {
		return err
	}

	// The last change of a key applies.
	change := &model.RecordChange{}
	for _, row := range savedFilesTable.List(store) {
		change.Changes = append(change.Changes, model.Change{Key: row.Key, Delete: true})
	}
	for i, part := range slices.Collect(slices.Chunk(archive, model.MaxRecordValue)) {
		put, err := savedFilesTable.Put(fmt.Sprintf("%s%04d", savedFilesPrefix, i), part)
		if err != nil {
			return err
		}
		change.Changes = append(change.Changes, put)
	}
	return store.ChangeRecords(ctx, change)
}

// archiveOf omits modification times, so that the same files need no new records.
func archiveOf(files fs.FS) ([]byte, error) {
	if files == nil {
		return nil, nil
	}

	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	add := func(name string, entry fs.DirEntry, err error) error {
		// An entry can also be a link to a directory, as in a Kubernetes volume.
		if err != nil || entry.IsDir() || !isRegular(files, name) {
			return err
		}
		text, err := fs.ReadFile(files, name)
		if err != nil {
			return err
		}
		file, err := w.Create(name)
		if err != nil {
			return err
		}
		_, err = file.Write(text)
		return err
	}

	for _, root := range []string{rulesDir, dashboardsDir, sloFile} {
		if err := fs.WalkDir(files, root, add); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	err := w.Close()
	return archive.Bytes(), err
}

func isRegular(files fs.FS, name string) bool {
	info, err := fs.Stat(files, name)
	return err == nil && info.Mode().IsRegular()
}

// SavedArchive returns the ZIP archive that SaveFiles has stored, or nil.
func SavedArchive(store model.RecordStore) (archive []byte) {
	for _, row := range savedFilesTable.List(store) {
		archive = append(archive, row.Value...)
	}
	return archive
}

// WatchSavedFiles reports the changes of the result of SavedArchive.
func WatchSavedFiles(store model.WatchableRecordStore) (changed <-chan struct{}, stop func()) {
	return savedFilesTable.Watch(store)
}
