package main

import (
	"archive/tar"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// indexOf returns an image index from which a container runtime selects the image of its platform.
func indexOf(images []v1.Image) (v1.ImageIndex, error) {
	// The type of the index must match that of the images, or some registries reject it.
	index := mutate.IndexMediaType(empty.Index, types.DockerManifestList)
	for _, img := range images {
		config, err := img.ConfigFile()
		if err != nil {
			return nil, err
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: img, Descriptor: v1.Descriptor{Platform: config.Platform()}})
	}
	return index, nil
}

// writeIndex writes an archive in the OCI image layout, whose only entry is the index of the images.
func writeIndex(path string, tag name.Tag, images []v1.Image, created time.Time) error {
	index, err := indexOf(images)
	if err != nil {
		return err
	}

	dir, err := os.MkdirTemp("", "strandline-image")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	root, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	names := map[string]string{
		"org.opencontainers.image.ref.name": tag.TagStr(),
		"io.containerd.image.name":          "docker.io/" + tag.RepositoryStr() + ":" + tag.TagStr(),
	}
	if err := root.AppendIndex(index, layout.WithAnnotations(names)); err != nil {
		return err
	}

	out, err := os.Create(path)
	if err != nil {
		return err
	}
	w := tar.NewWriter(out)
	return errors.Join(archiveFiles(w, os.DirFS(dir), created), w.Close(), out.Close())
}

// archiveFiles adds the files of dir to w. Unlike tar.Writer.AddFS, it omits owners and real times, so that the archive is
// reproducible.
func archiveFiles(w *tar.Writer, dir fs.FS, created time.Time) error {
	return fs.WalkDir(dir, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}

		content, err := fs.ReadFile(dir, path)
		if err != nil {
			return err
		}
		if err := w.WriteHeader(&tar.Header{Name: path, Mode: 0o644, Size: int64(len(content)), ModTime: created}); err != nil {
			return err
		}
		_, err = w.Write(content)
		return err
	})
}
