// Command image writes the container image of a release: the server's binary and what it needs of
// a system, without a base image. `docker load` takes the file.
package main

import (
	"flag"
	"fmt"
	"os"
	"path"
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
	flag.StringVar(&o.binary, "binary", "", "static binary for Linux")
	flag.StringVar(&o.arch, "arch", "", "architecture of the binary, as a GOARCH value")
	flag.StringVar(&o.tag, "tag", "", "name and tag of the image, such as strandline:v1.2.3")
	flag.Int64Var(&o.created, "created", 0, "timestamp of all files, in Unix seconds")
	flag.StringVar(&o.out, "out", "", "file to write")
	flag.Parse()
	if err := o.write(); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

type options struct {
	binary, arch, tag, out string
	created                int64
}

func (o *options) write() error {
	tag, err := name.NewTag(o.tag)
	if err != nil {
		return err
	}
	binary, err := os.ReadFile(o.binary)
	if err != nil {
		return err
	}
	img, err := o.image(binary)
	if err != nil {
		return err
	}
	return tarball.WriteToFile(o.out, tag, img)
}

// image returns the image of two layers: what seldom changes, and the binary.
func (o *options) image(binary []byte) (v1.Image, error) {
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
	config, err := o.config(img, created)
	if err != nil {
		return nil, err
	}
	return mutate.ConfigFile(img, config)
}

// config says how the image is run, in addition to its layers.
func (o *options) config(img v1.Image, created time.Time) (*v1.ConfigFile, error) {
	c, err := img.ConfigFile()
	if err != nil {
		return nil, err
	}
	c = c.DeepCopy()
	c.OS, c.Architecture, c.Created = "linux", o.arch, v1.Time{Time: created}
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
