package main

import (
	"bytes"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

const (
	provisionerName = "node-agent.test/local"
	provisionedBy   = "pv.kubernetes.io/provisioned-by"
	selectedNode    = "volume.kubernetes.io/selected-node"
	cniConfig       = "/etc/cni/net.d/10-node.conflist"
	volumesPath     = "/api/v1/persistentvolumes"
	host            = "/host"              // where the node's root file system is mounted
	volumesFolder   = "/var/local-volumes" // as the node sees it
)

// nodeAgent does on one node what a test cluster needs beyond Kubernetes
// itself: the pod network (CNI configuration, routes to the other nodes' pods,
// masquerading) and volumes (a directory of this node for each claim).
type nodeAgent struct {
	api       *api
	node      string // this node's name
	podSubnet string // all nodes' pods
	routes    map[string]string
	cniBytes  []byte

	nodes, claims, volumes, classes func() []object
}

func runNodeAgent() {
	api, err := connect()
	if err != nil {
		log.Fatal(err)
	}
	changed := make(chan struct{}, 1)
	notify := func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	a := &nodeAgent{
		api:       api,
		node:      os.Getenv("NODE_NAME"),
		podSubnet: os.Getenv("POD_SUBNET"),
		routes:    map[string]string{},
		nodes:     api.watch("/api/v1/nodes", notify),
		claims:    api.watch("/api/v1/persistentvolumeclaims", notify),
		volumes:   api.watch(volumesPath, notify),
		classes:   api.watch("/apis/storage.k8s.io/v1/storageclasses", notify),
	}
	each := func(objects []object, step func(object) error) {
		for _, object := range objects {
			if err := step(object); err != nil {
				log.Printf("node-agent: %s: %v", object.Metadata.Name, err)
				time.AfterFunc(time.Second, notify)
			}
		}
	}
	for range changed {
		each(a.nodes(), a.network)
		each(a.claims(), a.provideVolume)
		each(a.claims(), a.growVolume)
		each(a.volumes(), a.reclaimVolume)
	}
}

// network writes the CNI configuration once this node has its pod range, and
// makes a route to the pods of another.
func (a *nodeAgent) network(node object) error {
	cidr := node.Spec.PodCIDR
	if cidr == "" {
		return nil
	}
	if node.Metadata.Name == a.node {
		return a.writeCNI(cidr)
	}
	for _, via := range node.Status.Addresses {
		if via.Type == "InternalIP" && a.routes[cidr] == "" {
			if err := a.onHost("ip", "route", "replace", cidr, "via", via.Address); err != nil {
				return err
			}
			a.routes[cidr] = via.Address
		}
	}
	return nil
}

func (a *nodeAgent) writeCNI(podCIDR string) error {
	config := fmt.Appendf(nil, `{"cniVersion":"0.4.0","name":"node","plugins":[
 {"type":"ptp","ipMasq":false,"mtu":1500,"ipam":{"type":"host-local",
  "dataDir":"/run/cni-ipam-state","routes":[{"dst":"0.0.0.0/0"}],"ranges":[[{"subnet":"%s"}]]}},
 {"type":"portmap","capabilities":{"portMappings":true}}]}
`, podCIDR)
	if bytes.Equal(config, a.cniBytes) {
		return nil
	}
	if a.podSubnet != "" {
		rule := []string{"-s", podCIDR, "!", "-d", a.podSubnet, "-j", "MASQUERADE"}
		if a.onHost("iptables", append([]string{"-w", "-t", "nat", "-C", "POSTROUTING"}, rule...)...) != nil {
			if err := a.onHost("iptables", append([]string{"-w", "-t", "nat", "-A", "POSTROUTING"}, rule...)...); err != nil {
				return err
			}
		}
	}
	path := filepath.Join(host, cniConfig)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(path+".new", config, 0o644); err != nil {
		return err
	}
	if err := os.Rename(path+".new", path); err != nil {
		return err
	}
	a.cniBytes = config
	log.Printf("node-agent: pods of this node in %s", podCIDR)
	return nil
}

// onHost runs one of the node's own programs.
func (a *nodeAgent) onHost(program string, args ...string) error {
	cmd := exec.Command("/usr/sbin/"+program, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: host}
	cmd.Dir = "/"
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %v: %w: %s", program, args, err, out)
	}
	return nil
}

// provideVolume makes a directory and a volume for a claim that the scheduler
// has placed on this node.
func (a *nodeAgent) provideVolume(claim object) error {
	if claim.Spec.VolumeName != "" || !a.owns(claim) {
		return nil
	}
	name := "pvc-" + claim.Metadata.UID
	class := named(a.classes(), claim.Spec.StorageClassName)
	if class == nil || class.Provisioner != provisionerName || named(a.volumes(), name) != nil {
		return nil
	}
	path := filepath.Join(volumesFolder, name)
	if err := os.MkdirAll(host+path, 0o777); err != nil {
		return err
	}
	if err := os.Chmod(host+path, 0o777); err != nil {
		return err
	}
	return a.api.write(http.MethodPost, volumesPath, fmt.Sprintf(`{
 "metadata":{"name":%q,"annotations":{%q:%q,%q:%q}},
 "spec":{"storageClassName":%q,"persistentVolumeReclaimPolicy":%q,
  "accessModes":%s,"capacity":{"storage":%q},"local":{"path":%q},
  "claimRef":{"kind":"PersistentVolumeClaim","apiVersion":"v1","namespace":%q,"name":%q,"uid":%q},
  "nodeAffinity":{"required":{"nodeSelectorTerms":[{"matchExpressions":[
   {"key":"kubernetes.io/hostname","operator":"In","values":[%q]}]}]}}}}`,
		name, provisionedBy, provisionerName, selectedNode, a.node,
		class.Metadata.Name, class.ReclaimPolicy,
		claim.Spec.AccessModes, claim.Spec.Resources.Requests.Storage, path,
		claim.Metadata.Namespace, claim.Metadata.Name, claim.Metadata.UID,
		a.node))
}

// growVolume gives a volume the size that its claim asks for: a directory has
// no size of its own.
func (a *nodeAgent) growVolume(claim object) error {
	wanted := claim.Spec.Resources.Requests
	if claim.Status.Phase != "Bound" || wanted == claim.Status.Capacity || !a.owns(claim) {
		return nil
	}
	patch := fmt.Sprintf(`{"spec":{"capacity":{"storage":%q}}}`, wanted.Storage)
	if err := a.api.write(http.MethodPatch, volumesPath+"/"+claim.Spec.VolumeName, patch); err != nil {
		return err
	}
	path := "/api/v1/namespaces/" + claim.Metadata.Namespace + "/persistentvolumeclaims/" + claim.Metadata.Name
	patch = fmt.Sprintf(`{"status":{"capacity":{"storage":%q},"conditions":null}}`, wanted.Storage)
	return a.api.write(http.MethodPatch, path+"/status", patch)
}

// reclaimVolume removes a volume whose claim is gone.
func (a *nodeAgent) reclaimVolume(volume object) error {
	if volume.Status.Phase != "Released" || volume.Spec.PersistentVolumeReclaimPolicy != "Delete" || !a.owns(volume) {
		return nil
	}
	if err := os.RemoveAll(filepath.Join(host, volumesFolder, volume.Metadata.Name)); err != nil {
		return err
	}
	return a.api.write(http.MethodDelete, volumesPath+"/"+volume.Metadata.Name, "")
}

// owns says whether a claim or a volume is of this node, and stays.
func (a *nodeAgent) owns(o object) bool {
	return o.Metadata.Annotations[selectedNode] == a.node && o.Metadata.DeletionTimestamp == ""
}

func named(objects []object, name string) *object {
	at := slices.IndexFunc(objects, func(o object) bool { return o.Metadata.Name == name })
	if at < 0 {
		return nil
	}
	return &objects[at]
}
