// Package dist contains the sources of the packages and images that `make dist` builds. Its tests
// install and run them in isolated root directories.
package dist
