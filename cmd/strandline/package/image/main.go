// Command image writes the container images of a release, which contain the server's binary and no base image:
//
//	image --dist DIR --tag strandline:1.2.3 --created SECONDS
//
// For each binary strandline-linux-ARCH in DIR, it writes strandline-image-ARCH.tar for `docker load`. It also writes
// strandline-image.oci.tar, which has one image index for all architectures.
package main

import (
	"flag"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

const (
	binaryPath   = "usr/bin/strandline"
	settingsPath = "etc/strandline/strandline.yml"
	dataPath     = "var/lib/strandline/"
)

// user is the number of the one that the server runs as. It is no system's own, and Kubernetes
// wants a number to see that it is not root.
const user = 65532

func main() {
	o := &options{}
	flag.StringVar(&o.dist, "dist", "", "directory that has the static binaries for Linux, and receives the images")
	flag.StringVar(&o.tag, "tag", "", "name and tag of the image, such as strandline:v1.2.3")
	flag.Int64Var(&o.created, "created", 0, "timestamp of all files, in Unix seconds")
	flag.Parse()
	if err := o.write(); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

type options struct {
	dist, tag string
	created   int64
}

func (o *options) write() error {
	tag, err := name.NewTag(o.tag)
	if err != nil {
		return err
	}
	prefix := filepath.Join(o.dist, "strandline-linux-")
	binaries, err := filepath.Glob(prefix + "*")
	if err != nil {
		return err
	}
	if len(binaries) == 0 {
		return fmt.Errorf("no file matches %s*", prefix)
	}

	var images []v1.Image
	for _, file := range binaries {
		binary, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		arch := strings.TrimPrefix(file, prefix)
		img, err := o.image(binary, arch)
		if err != nil {
			return err
		}
		if err := tarball.WriteToFile(filepath.Join(o.dist, "strandline-image-"+arch+".tar"), tag, img); err != nil {
			return err
		}
		images = append(images, img)
	}
	return writeIndex(filepath.Join(o.dist, "strandline-image.oci.tar"), tag, images, time.Unix(o.created, 0))
}

// image returns the image of two layers: what seldom changes, and the binary.
func (o *options) image(binary []byte, arch string) (v1.Image, error) {
	created := time.Unix(o.created, 0).UTC()
	img := v1.Image(empty.Image)
	for _, files := range [][]file{system(), {{path: binaryPath, mode: 0o755, content: binary}}} {
		layer, err := layerOf(files, created)
		if err != nil {
			return nil, err
		}
		add := mutate.Addendum{Layer: layer, History: v1.History{Created: v1.Time{Time: created}}}
		if img, err = mutate.Append(img, add); err != nil {
			return nil, err
		}
	}
	config, err := imageConfig(img, arch, created)
	if err != nil {
		return nil, err
	}
	return mutate.ConfigFile(img, config)
}

// imageConfig returns the configuration of img, with its platform and the way to run it.
func imageConfig(img v1.Image, arch string, created time.Time) (*v1.ConfigFile, error) {
	c, err := img.ConfigFile()
	if err != nil {
		return nil, err
	}
	c = c.DeepCopy()
	c.OS = "linux"
	c.Architecture = arch
	c.Created = v1.Time{Time: created}
	c.Config = v1.Config{
		User:         fmt.Sprintf("%d:%[1]d", user),
		Env:          []string{"PATH=/usr/bin"},
		Entrypoint:   []string{"/" + binaryPath},
		Cmd:          []string{"serve", "--config", "/" + settingsPath},
		ExposedPorts: map[string]struct{}{"9595/tcp": {}, "9701/tcp": {}}, // clients, other nodes
		Volumes:      map[string]struct{}{path.Clean("/" + dataPath): {}},
		WorkingDir:   path.Clean("/" + dataPath),
	}
	return c, nil
}
