package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/validate"
	"github.com/stretchr/testify/require"
)

// writeImages returns a directory with the images of two binaries.
func writeImages(t *testing.T) string {
	dir := t.TempDir()
	for _, arch := range []string{"amd64", "arm64"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "strandline-linux-"+arch), []byte("the server for "+arch), 0o600))
	}
	o := &options{dist: dir, tag: "strandline:v1", created: 1e9}
	require.NoError(t, o.write())
	return dir
}

func TestImagesAreReproducible(t *testing.T) {
	first, second := writeImages(t), writeImages(t)
	for _, name := range []string{"strandline-image-amd64.tar", "strandline-image-arm64.tar", "strandline-image.oci.tar"} {
		a, err := os.ReadFile(filepath.Join(first, name))
		require.NoError(t, err)
		b, err := os.ReadFile(filepath.Join(second, name))
		require.NoError(t, err)
		require.Equal(t, a, b, name)
	}
}

func TestIndexHasTheImageOfEachArchitecture(t *testing.T) {
	dir, extracted := writeImages(t), t.TempDir()
	output, err := exec.Command("tar", "-xf", filepath.Join(dir, "strandline-image.oci.tar"), "-C", extracted).CombinedOutput()
	require.NoError(t, err, "%s", output)

	root, err := layout.ImageIndexFromPath(extracted)
	require.NoError(t, err)
	require.NoError(t, validate.Index(root))
	entries, err := root.IndexManifest()
	require.NoError(t, err)
	require.Len(t, entries.Manifests, 1)
	require.Equal(t, "docker.io/library/strandline:v1", entries.Manifests[0].Annotations["io.containerd.image.name"])

	index, err := root.ImageIndex(entries.Manifests[0].Digest)
	require.NoError(t, err)
	list, err := index.IndexManifest()
	require.NoError(t, err)
	require.Len(t, list.Manifests, 2)

	for i, arch := range []string{"amd64", "arm64"} {
		img, err := tarball.ImageFromPath(filepath.Join(dir, "strandline-image-"+arch+".tar"), nil)
		require.NoError(t, err)
		config, err := img.ConfigFile()
		require.NoError(t, err)
		require.Equal(t, arch, config.Architecture)
		require.Equal(t, "65532:65532", config.Config.User)

		digest, err := img.Digest()
		require.NoError(t, err)
		require.Equal(t, digest, list.Manifests[i].Digest)
		require.Equal(t, "linux/"+arch, list.Manifests[i].Platform.String())
	}
}
