//go:build packages

package main

import (
	"log"
	"os"
	"syscall"
)

// runCoreDNS becomes the program of the package, which is too old for the
// configuration that kubeadm names.
func runCoreDNS() {
	log.Fatal(syscall.Exec("/usr/local/bin/coredns-package", []string{"coredns", "-conf", "/Corefile"}, os.Environ()))
}
