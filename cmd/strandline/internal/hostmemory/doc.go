// Package hostmemory determines how much memory the process may use. It reads /proc and the cgroup file systems, and
// keeps no state.
package hostmemory
