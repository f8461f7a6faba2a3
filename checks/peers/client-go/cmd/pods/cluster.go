package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"

	"informer.test/peers/client-go/side"
)

var podType = metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"}

// Replica counts. Most workloads are small, and the mean is 30.
var replicas = []int{1, 1, 2, 2, 3, 3, 5, 8, 15, 30, 70, 220}

// Stands for the Pod's address in a workload's managedFields.
const templateIP = "0.0.0.0"

// cluster holds the workload template of each Pod. The same size always gives the same Pods.
type cluster struct {
	shape     shape
	templates []*corev1.Pod
}

func newCluster(size int, shape shape) *cluster {
	c, r := &cluster{shape: shape}, seeded(-1)
	for c.size() < size {
		count := min(replicas[r.IntN(len(replicas))], size-c.size())
		if shape == unique {
			count = 1
		}
		c.templates = append(c.templates, slices.Repeat([]*corev1.Pod{workload(r, shape != small)}, count)...)
	}
	return c
}

func (c *cluster) size() int { return len(c.templates) }

// pod gives Pod n its own name, uid, node, addresses, token volume, container ids and times.
func (c *cluster) pod(n, version int) *corev1.Pod {
	pod, r := c.templates[n].DeepCopy(), seeded(n)
	clock := 1_760_000_000 + r.Int64N(5_000_000)
	later := func() metav1.Time { clock += r.Int64N(4); return metav1.Unix(clock, 0) }
	pod.Name = pod.GenerateName + r.text(letters, 3) + fmt.Sprintf("%02x", n%256)
	pod.UID, pod.ResourceVersion, pod.CreationTimestamp = r.uid(), strconv.Itoa(version), later()
	status, token := &pod.Status, "kube-api-access-"+r.text(letters, 5)
	status.HostIP, status.PodIP, status.StartTime = seeded(r.IntN(c.size()/30+1)).ip(), r.ip(), new(later())
	status.HostIPs[0].IP, status.PodIPs[0].IP = status.HostIP, status.PodIP
	pod.Spec.NodeName = "ip-" + strings.ReplaceAll(status.HostIP, ".", "-") + ".compute.internal"
	pod.Spec.Volumes[0].Name = token
	for i := range status.Conditions {
		status.Conditions[i].LastTransitionTime = later()
	}
	for i := range status.ContainerStatuses {
		container := &status.ContainerStatuses[i]
		container.ContainerID, container.State.Running.StartedAt = "containerd://"+r.text(hex, 64), later()
		container.VolumeMounts[0].Name, pod.Spec.Containers[i].VolumeMounts[0].Name = token, token
	}
	pod.ManagedFields[0].Time, pod.ManagedFields[1].Time = &pod.CreationTimestamp, new(later())
	kubelet := pod.ManagedFields[1].FieldsV1
	kubelet.SetRawBytes(bytes.ReplaceAll(kubelet.GetRawBytes(), []byte(templateIP), []byte(status.PodIP)))
	return pod
}

// workload makes a running Pod of a Deployment with random names, labels, images, variables and resources.
// A large one always has a sidecar, and more fields that a field manager owns.
func workload(r random, large bool) *corev1.Pod {
	app, hash := r.word()+"-"+r.word(), r.text(hex, 10)
	pod := &corev1.Pod{TypeMeta: podType, ObjectMeta: metav1.ObjectMeta{
		GenerateName: app + "-" + hash + "-", Namespace: "team-" + seeded(r.IntN(100)).word(),
		Labels:      map[string]string{"app.kubernetes.io/name": app, "pod-template-hash": hash},
		Annotations: map[string]string{"checksum/config": r.text(hex, 64)},
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: app + "-" + hash,
			UID: r.uid(), Controller: new(true), BlockOwnerDeletion: new(true)}},
	}, Spec: corev1.PodSpec{
		RestartPolicy: "Always", TerminationGracePeriodSeconds: new(int64(30)), DNSPolicy: "ClusterFirst",
		ServiceAccountName: app, DeprecatedServiceAccount: app, SchedulerName: "default-scheduler",
		SecurityContext: &corev1.PodSecurityContext{}, EnableServiceLinks: new(true),
	}, Status: corev1.PodStatus{
		Phase: "Running", QOSClass: "Burstable", HostIP: templateIP, PodIP: templateIP,
		HostIPs: []corev1.HostIP{{}}, PodIPs: []corev1.PodIP{{IP: templateIP}},
	}}
	for range r.IntN(5) {
		pod.Labels[r.word()] = r.word()
	}
	// One workload in four has a sidecar.
	for range 1 + r.IntN(4)/3 {
		addContainer(pod, r)
	}
	if large {
		enlarge(pod, r)
	}
	for _, condition := range []corev1.PodConditionType{"PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled"} {
		pod.Status.Conditions = append(pod.Status.Conditions, corev1.PodCondition{Type: condition, Status: "True"})
	}
	pod.ManagedFields = []metav1.ManagedFieldsEntry{
		managed("kube-controller-manager", "", map[string]any{"metadata": pod.ObjectMeta, "spec": pod.Spec}),
		managed("kubelet", "status", map[string]any{"status": pod.Status}),
	}
	admit(pod)
	return pod
}

func addContainer(pod *corev1.Pod, r random) {
	name, port := r.word(), 1024+r.Int32N(9000)
	repository := "registry.example.com/" + r.word() + "/" + name
	memory := resource.MustParse(fmt.Sprint(64<<r.IntN(6), "Mi"))
	container := corev1.Container{
		Name: name, Image: repository + ":" + r.text(hex, 7), ImagePullPolicy: "IfNotPresent",
		TerminationMessagePath: "/dev/termination-log", TerminationMessagePolicy: "File",
		Ports: []corev1.ContainerPort{{Name: "http", ContainerPort: port, Protocol: "TCP"}},
		Resources: corev1.ResourceRequirements{
			Requests: corev1.ResourceList{"cpu": resource.MustParse(fmt.Sprint(10+10*r.IntN(90), "m")), "memory": memory},
			Limits:   corev1.ResourceList{"memory": memory},
		},
	}
	for range r.IntN(10) {
		container.Env = append(container.Env, corev1.EnvVar{Name: strings.ToUpper(r.word() + "_" + r.word()), Value: r.text(letters, 1+r.IntN(40))})
	}
	if r.IntN(3) > 0 {
		get := &corev1.HTTPGetAction{Path: "/" + r.word(), Port: intstr.FromInt32(port), Scheme: "HTTP"}
		container.ReadinessProbe = &corev1.Probe{ProbeHandler: corev1.ProbeHandler{HTTPGet: get},
			TimeoutSeconds: 1, PeriodSeconds: 10, SuccessThreshold: 1, FailureThreshold: 3}
	}
	pod.Spec.Containers = append(pod.Spec.Containers, container)
	pod.Status.ContainerStatuses = append(pod.Status.ContainerStatuses, corev1.ContainerStatus{
		Name: name, Ready: true, Started: new(true), Image: container.Image, ImageID: repository + "@sha256:" + r.text(hex, 64),
		State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}},
	})
}

func enlarge(pod *corev1.Pod, r random) {
	if len(pod.Spec.Containers) == 1 {
		addContainer(pod, r)
	}
	for i := range pod.Spec.Containers {
		container := &pod.Spec.Containers[i]
		container.LivenessProbe = container.ReadinessProbe.DeepCopy()
		container.SecurityContext = &corev1.SecurityContext{AllowPrivilegeEscalation: new(false), RunAsNonRoot: new(true)}
		for range 2 + r.IntN(4) {
			secret := &corev1.SecretKeySelector{LocalObjectReference: corev1.LocalObjectReference{Name: r.word()}, Key: r.word()}
			container.Env = append(container.Env, corev1.EnvVar{Name: strings.ToUpper(r.word()), ValueFrom: &corev1.EnvVarSource{SecretKeyRef: secret}})
		}
	}
}

// admit adds what admission plugins add, which no field manager owns.
func admit(pod *corev1.Pod) {
	const path = "/var/run/secrets/kubernetes.io/serviceaccount"
	namespace := &corev1.ObjectFieldSelector{APIVersion: "v1", FieldPath: "metadata.namespace"}
	pod.Spec.Volumes = []corev1.Volume{{VolumeSource: corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{
		DefaultMode: new(int32(420)),
		Sources: []corev1.VolumeProjection{
			{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{ExpirationSeconds: new(int64(3607)), Path: "token"}},
			{ConfigMap: &corev1.ConfigMapProjection{LocalObjectReference: corev1.LocalObjectReference{Name: "kube-root-ca.crt"},
				Items: []corev1.KeyToPath{{Key: "ca.crt", Path: "ca.crt"}}}},
			{DownwardAPI: &corev1.DownwardAPIProjection{Items: []corev1.DownwardAPIVolumeFile{{Path: "namespace", FieldRef: namespace}}}},
		},
	}}}}
	for i := range pod.Spec.Containers {
		pod.Spec.Containers[i].VolumeMounts = []corev1.VolumeMount{{ReadOnly: true, MountPath: path}}
		pod.Status.ContainerStatuses[i].VolumeMounts = []corev1.VolumeMountStatus{{ReadOnly: true, MountPath: path}}
	}
	for _, taint := range []string{"not-ready", "unreachable"} {
		pod.Spec.Tolerations = append(pod.Spec.Tolerations, corev1.Toleration{Key: "node.kubernetes.io/" + taint,
			Operator: "Exists", Effect: "NoExecute", TolerationSeconds: new(int64(300))})
	}
	pod.Spec.Priority, pod.Spec.PreemptionPolicy = new(int32(0)), new(corev1.PreemptLowerPriority)
}

func managed(manager, subresource string, owned any) metav1.ManagedFieldsEntry {
	var tree any
	side.Must(0, json.Unmarshal(side.Must(json.Marshal(owned)), &tree))
	fields := &metav1.FieldsV1{}
	fields.SetRawBytes(side.Must(json.Marshal(fieldSet("", tree))))
	return metav1.ManagedFieldsEntry{Manager: manager, Operation: "Update", APIVersion: "v1", FieldsType: "FieldsV1", FieldsV1: fields, Subresource: subresource}
}

// Lists that are not named here are atomic.
var mergeKeys = map[string]string{"containers": "name", "env": "name", "ports": "containerPort", "conditions": "type", "podIPs": "ip", "ownerReferences": "uid"}

// fieldSet lists the fields of a value in the FieldsV1 format.
func fieldSet(name string, value any) map[string]any {
	set := map[string]any{}
	if members, ok := value.(map[string]any); ok && name != "ownerReferences" {
		for name, member := range members {
			set["f:"+name] = fieldSet(name, member)
		}
	}
	if elements, ok := value.([]any); ok && mergeKeys[name] != "" {
		for _, element := range elements {
			key := map[string]any{mergeKeys[name]: element.(map[string]any)[mergeKeys[name]]}
			set["k:"+string(side.Must(json.Marshal(key)))] = fieldSet(name, element)
		}
	}
	if len(set) > 0 && !slices.Contains([]string{"", "metadata", "spec", "status"}, name) {
		set["."] = map[string]any{}
	}
	return set
}

const (
	hex     = "0123456789abcdef"
	letters = "abcdefghijklmnopqrstuvwxyz"
)

type random struct{ *rand.Rand }

func seeded(seed int) random { return random{rand.New(rand.NewPCG(uint64(seed), 1))} }

func (r random) text(alphabet string, length int) string {
	text := make([]byte, length)
	for i := range text {
		text[i] = alphabet[r.IntN(len(alphabet))]
	}
	return string(text)
}

func (r random) word() string { return r.text(letters, 4+r.IntN(6)) }

func (r random) ip() string { return fmt.Sprintf("10.%d.%d.%d", r.IntN(256), r.IntN(256), r.IntN(256)) }

func (r random) uid() types.UID {
	return types.UID(r.text(hex, 8) + "-" + r.text(hex, 4) + "-" + r.text(hex, 4) + "-" + r.text(hex, 4) + "-" + r.text(hex, 12))
}
