// Package diskspace monitors the free space of the data and tier directories, and decides which writes may
// use it. It creates no file except the ballast, and is safe for concurrent use.
//
// Free space on the data disk is used in stages:
//
//  1. Below MinFreeBytes, writes are rejected and compactions wait.
//  2. Below half of it, urgent writes are rejected too, and so are samples that other nodes replicate.
//  3. Below a quarter of it, periodic flushes and block transfers from other nodes wait. Samples stay in memory
//     and in the WAL.
//  4. Deletes, purges and retention may use the rest, down to the headroom, as may the essential log
//     entries of a cluster. They free space, but must write first. In case another program fills the disk,
//     the ballast file holds space for them.
package diskspace
