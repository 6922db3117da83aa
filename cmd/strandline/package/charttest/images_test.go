package charttest

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"strings"
)

// libraryMounts provides the shared libraries and the templates that packaged programs require.
const libraryMounts = `mkdir -p sys; for d in usr lib lib64; do if [ -d /$d ]; then mkdir -p $d; mount --bind -o ro /$d $d; fi; done` + "\n"

// prepareImage returns the path of an image's program in the container, and the shell commands that mount it below the
// current directory.
func prepareImage(image string) (program, commands string, err error) {
	name, tag, _ := strings.Cut(path.Base(image), ":")
	var source string
	switch {
	case name == "strandline" && tag == "released":
		source = *releasedBinary
	case name == "strandline":
		source = *binary
	case name == kubeStateMetricsProgram:
		source, err = os.Executable()
		commands = libraryMounts
	default:
		source, err = exec.LookPath("prometheus-" + name) // as Debian names them
		commands = libraryMounts
	}
	commands += fmt.Sprintf("mkdir -p bin; touch bin/%[1]s; mount --bind %[2]s bin/%[1]s\n", name, source)
	return "/bin/" + name, commands, err
}
