// Made by tools/kubefields from k8s.io/api v0.37.2. protobuf.js describes the form.

export const kinds = {
  'v1 Binding': 3,
  'v1 ComponentStatus': 5,
  'v1 ConfigMap': 7,
  'v1 Endpoints': 8,
  'v1 Event': 12,
  'v1 LimitRange': 15,
  'v1 Namespace': 18,
  'v1 Node': 22,
  'v1 PersistentVolume': 41,
  'v1 PersistentVolumeClaim': 72,
  'v1 PersistentVolumeClaimTemplate': 84,
  'v1 Pod': 85,
  'v1 PodTemplate': 198,
  'v1 RangeAllocation': 200,
  'v1 ReplicationController': 201,
  'v1 ResourceQuota': 205,
  'v1 Secret': 210,
  'v1 Service': 211,
  'v1 ServiceAccount': 221,
  'apps/v1 ControllerRevision': 222,
  'apps/v1 DaemonSet': 223,
  'apps/v1 Deployment': 229,
  'apps/v1 ReplicaSet': 235,
  'apps/v1 StatefulSet': 239,
  'batch/v1 CronJob': 247,
  'batch/v1 Job': 263,
  'coordination.k8s.io/v1 Lease': 267,
  'discovery.k8s.io/v1 EndpointSlice': 269,
  'networking.k8s.io/v1 IPAddress': 276,
  'networking.k8s.io/v1 Ingress': 279,
  'networking.k8s.io/v1 IngressClass': 293,
  'networking.k8s.io/v1 NetworkPolicy': 296,
  'networking.k8s.io/v1 ServiceCIDR': 303,
  'policy/v1 Eviction': 306,
  'policy/v1 PodDisruptionBudget': 309,
  'rbac.authorization.k8s.io/v1 ClusterRole': 312,
  'rbac.authorization.k8s.io/v1 ClusterRoleBinding': 315,
  'rbac.authorization.k8s.io/v1 Role': 318,
  'rbac.authorization.k8s.io/v1 RoleBinding': 319,
}

export const messages = `\
name generateName namespace selfLink uid resourceVersion generation:i creationTimestamp:t deletionTimestamp:t deletionGracePeriodSeconds:i labels:%s annotations:%s ownerReferences:*1 finalizers:*s   managedFields:*2
kind  name uid apiVersion controller:b blockOwnerDeletion:b
manager operation apiVersion time:t  fieldsType fieldsV1:w subresource
metadata:0 target:4
kind namespace name uid apiVersion resourceVersion fieldPath
metadata:0 conditions:*6
type status message error
metadata:0 data:%s binaryData:%s immutable:b
metadata:0 subsets:*9
addresses:*10 notReadyAddresses:*10 ports:*11
ip targetRef:4 hostname nodeName
name port:i protocol appProtocol
metadata:0 involvedObject:4 reason message source:13 firstTimestamp:t lastTimestamp:t count:i type eventTime:t series:14 action related:4 reportingComponent reportingInstance
component host
count:i lastObservedTime:t
metadata:0 spec:16
limits:*17
type max:%w min:%w default:%w defaultRequest:%w maxLimitRequestRatio:%w
metadata:0 spec:19 status:20
finalizers:*s
phase conditions:*21
type status  lastTransitionTime:t reason message
metadata:0 spec:23 status:28
podCIDR externalID providerID unschedulable:b taints:*24 configSource:25 podCIDRs:*s podPreemptionPolicy:27
key value effect timeAdded:t
 configMap:26
namespace name uid resourceVersion kubeletConfigKey
disableResizePreemption:*s
capacity:%w allocatable:%w phase conditions:*29 addresses:*30 daemonEndpoints:31 nodeInfo:33 images:*35 volumesInUse:*s volumesAttached:*36 config:37 runtimeHandlers:*38 features:40 declaredFeatures:*s
type status lastHeartbeatTime:t lastTransitionTime:t reason message
type address
kubeletEndpoint:32
Port:i
machineID systemUUID bootID kernelVersion osImage containerRuntimeVersion kubeletVersion kubeProxyVersion operatingSystem architecture swap:34 runningInUserNamespace:b
capacity:i
names:*s sizeBytes:i
name devicePath
assigned:25 active:25 lastKnownGood:25 error
name features:39
recursiveReadOnlyMounts:b userNamespaces:b
supplementalGroupsPolicy:b
metadata:0 spec:42 status:71
capacity:%w persistentVolumeSource:43 accessModes:*s claimRef:4 persistentVolumeReclaimPolicy storageClassName mountOptions:*s volumeMode nodeAffinity:67 volumeAttributesClassName
gcePersistentDisk:44 awsElasticBlockStore:45 hostPath:46 glusterfs:47 nfs:48 rbd:49 iscsi:51 cinder:52 cephfs:53 fc:54 flocker:55 flexVolume:56 azureFile:57 vsphereVolume:58 quobyte:59 azureDisk:60 photonPersistentDisk:61 portworxVolume:62 scaleIO:63 local:64 storageos:65 csi:66
pdName fsType partition:i readOnly:b
volumeID fsType partition:i readOnly:b
path type
endpoints path readOnly:b endpointsNamespace
server path readOnly:b
monitors:*s image fsType pool user keyring secretRef:50 readOnly:b
name namespace
targetPortal iqn lun:i iscsiInterface fsType readOnly:b portals:*s chapAuthDiscovery:b  secretRef:50 chapAuthSession:b initiatorName
volumeID fsType readOnly:b secretRef:50
monitors:*s path user secretFile secretRef:50 readOnly:b
targetWWNs:*s lun:i fsType readOnly:b wwids:*s
datasetName datasetUUID
driver fsType secretRef:50 readOnly:b options:%s
secretName shareName readOnly:b secretNamespace
volumePath fsType storagePolicyName storagePolicyID
registry volume readOnly:b user group tenant
diskName diskURI cachingMode fsType readOnly:b kind
pdID fsType
volumeID fsType readOnly:b
gateway system secretRef:50 sslEnabled:b protectionDomain storagePool storageMode volumeName fsType readOnly:b
path fsType
volumeName volumeNamespace fsType readOnly:b secretRef:4
driver volumeHandle readOnly:b fsType volumeAttributes:%s controllerPublishSecretRef:50 nodeStageSecretRef:50 nodePublishSecretRef:50 controllerExpandSecretRef:50 nodeExpandSecretRef:50
required:68
nodeSelectorTerms:*69
matchExpressions:*70 matchFields:*70
key operator values:*s
phase message reason lastPhaseTransitionTime:t
metadata:0 spec:73 status:79
accessModes:*s resources:76 volumeName selector:74 storageClassName volumeMode dataSource:77 dataSourceRef:78 volumeAttributesClassName
matchLabels:%s matchExpressions:*75
key operator values:*s
limits:%w requests:%w
apiGroup kind name
apiGroup kind name namespace
phase accessModes:*s capacity:%w conditions:*80 allocatedResources:%w  allocatedResourceStatuses:%s currentVolumeAttributesClassName modifyVolumeStatus:81 healthStatus:82
type status lastProbeTime:t lastTransitionTime:t reason message
targetVolumeAttributesClassName status
healthConditions:*83 lastTransitionTime:t
status reason message
metadata:0 spec:73
metadata:0 spec:86 status:175
volumes:*87 containers:*120 restartPolicy terminationGracePeriodSeconds:i activeDeadlineSeconds:i dnsPolicy nodeSelector:%s serviceAccountName serviceAccount nodeName hostNetwork:b hostPID:b hostIPC:b securityContext:155 imagePullSecrets:*94 hostname subdomain affinity:157 schedulerName initContainers:*120 automountServiceAccountToken:b tolerations:*164 hostAliases:*165 priorityClassName priority:i dnsConfig:166 shareProcessNamespace:b readinessGates:*168 runtimeClassName enableServiceLinks:b preemptionPolicy overhead:%w topologySpreadConstraints:*169 ephemeralContainers:*153 setHostnameAsFQDN:b os:170 hostUsers:b schedulingGates:*171 resourceClaims:*172 resources:130 hostnameOverride  schedulingGroup:173 evictionResponders:*174
name volumeSource:88
hostPath:46 emptyDir:89 gcePersistentDisk:44 awsElasticBlockStore:45 gitRepo:90 secret:91 nfs:48 iscsi:93 glusterfs:95 persistentVolumeClaim:96 rbd:97 flexVolume:98 cinder:99 cephfs:100 flocker:55 downwardAPI:101 fc:54 azureFile:105 configMap:106 vsphereVolume:58 quobyte:59 azureDisk:60 photonPersistentDisk:61 portworxVolume:62 scaleIO:115 projected:107 storageos:116 csi:117 ephemeral:118 image:119
medium sizeLimit:w mode:i
repository revision directory
secretName items:*92 defaultMode:i optional:b defaultUser:i
key path mode:i user:i
targetPortal iqn lun:i iscsiInterface fsType readOnly:b portals:*s chapAuthDiscovery:b  secretRef:94 chapAuthSession:b initiatorName
name
endpoints path readOnly:b
claimName readOnly:b
monitors:*s image fsType pool user keyring secretRef:94 readOnly:b
driver fsType secretRef:94 readOnly:b options:%s
volumeID fsType readOnly:b secretRef:94
monitors:*s path user secretFile secretRef:94 readOnly:b
items:*102 defaultMode:i defaultUser:i
path fieldRef:103 resourceFieldRef:104 mode:i user:i
apiVersion fieldPath
containerName resource divisor:w
secretName shareName readOnly:b
localObjectReference:94 items:*92 defaultMode:i optional:b defaultUser:i
sources:*108 defaultMode:i defaultUser:i
secret:109 downwardAPI:110 configMap:111 serviceAccountToken:112 clusterTrustBundle:113 podCertificate:114
localObjectReference:94 items:*92  optional:b
items:*102
localObjectReference:94 items:*92  optional:b
audience expirationSeconds:i path user:i
name signerName labelSelector:74 path optional:b user:i
signerName keyType maxExpirationSeconds:i credentialBundlePath keyPath certificateChainPath userAnnotations:%s user:i
gateway system secretRef:94 sslEnabled:b protectionDomain storagePool storageMode volumeName fsType readOnly:b
volumeName volumeNamespace fsType readOnly:b secretRef:94
driver readOnly:b fsType volumeAttributes:%s nodePublishSecretRef:94
volumeClaimTemplate:84
reference pullPolicy
name image command:*s args:*s workingDir ports:*121 env:*125 resources:130 volumeMounts:*135 livenessProbe:137 readinessProbe:137 lifecycle:144 terminationMessagePath imagePullPolicy securityContext:147 stdin:b stdinOnce:b tty:b envFrom:*122 terminationMessagePolicy volumeDevices:*136 startupProbe:137 resizePolicy:*132 restartPolicy restartPolicyRules:*133
name hostPort:i containerPort:i protocol hostIP
prefix configMapRef:123 secretRef:124
localObjectReference:94 optional:b
localObjectReference:94 optional:b
name value valueFrom:126
fieldRef:103 resourceFieldRef:104 configMapKeyRef:127 secretKeyRef:128 fileKeyRef:129
localObjectReference:94 key optional:b
localObjectReference:94 key optional:b
volumeName path key optional:b
limits:%w requests:%w claims:*131
name request
resourceName restartPolicy
action exitCodes:134
operator values:*i
name readOnly:b mountPath subPath mountPropagation subPathExpr recursiveReadOnly bindMountOptions:*s
name devicePath
handler:138 initialDelaySeconds:i timeoutSeconds:i periodSeconds:i successThreshold:i failureThreshold:i terminationGracePeriodSeconds:i
exec:139 httpGet:140 tcpSocket:142 grpc:143
command:*s
path port:e host scheme httpHeaders:*141 protocol
name value
port:e host
port:i service mode
postStart:145 preStop:145 stopSignal
exec:139 httpGet:140 tcpSocket:142 sleep:146
seconds:i
capabilities:148 privileged:b seLinuxOptions:149 runAsUser:i runAsNonRoot:b readOnlyRootFilesystem:b allowPrivilegeEscalation:b runAsGroup:i procMount windowsOptions:150 seccompProfile:151 appArmorProfile:152
add:*s drop:*s
user role type level
gmsaCredentialSpecName gmsaCredentialSpec runAsUserName hostProcess:b
type localhostProfile
type localhostProfile
ephemeralContainerCommon:154 targetContainerName
name image command:*s args:*s workingDir ports:*121 env:*125 resources:130 volumeMounts:*135 livenessProbe:137 readinessProbe:137 lifecycle:144 terminationMessagePath imagePullPolicy securityContext:147 stdin:b stdinOnce:b tty:b envFrom:*122 terminationMessagePolicy volumeDevices:*136 startupProbe:137 resizePolicy:*132 restartPolicy restartPolicyRules:*133
seLinuxOptions:149 runAsUser:i runAsNonRoot:b supplementalGroups:*i fsGroup:i runAsGroup:i sysctls:*156 windowsOptions:150 fsGroupChangePolicy seccompProfile:151 appArmorProfile:152 supplementalGroupsPolicy seLinuxChangePolicy
name value
nodeAffinity:158 podAffinity:160 podAntiAffinity:163
requiredDuringSchedulingIgnoredDuringExecution:68 preferredDuringSchedulingIgnoredDuringExecution:*159
weight:i preference:69
requiredDuringSchedulingIgnoredDuringExecution:*161 preferredDuringSchedulingIgnoredDuringExecution:*162
labelSelector:74 namespaces:*s topologyKey namespaceSelector:74 matchLabelKeys:*s mismatchLabelKeys:*s
weight:i podAffinityTerm:161
requiredDuringSchedulingIgnoredDuringExecution:*161 preferredDuringSchedulingIgnoredDuringExecution:*162
key operator value effect tolerationSeconds:i
ip hostnames:*s
nameservers:*s searches:*s options:*167
name value
conditionType
maxSkew:i topologyKey whenUnsatisfiable labelSelector:74 minDomains:i nodeAffinityPolicy nodeTaintsPolicy matchLabelKeys:*s
name
name
name  resourceClaimName resourceClaimTemplateName
podGroupName
name priority:i
phase conditions:*176 message reason hostIP podIP startTime:t containerStatuses:*179 qosClass initContainerStatuses:*179 nominatedNodeName podIPs:*178 ephemeralContainerStatuses:*179 resize resourceClaimStatuses:*191 hostIPs:*177 observedGeneration:i extendedResourceClaimStatus:192 allocatedResources:%w resources:130 nodeAllocatableResourceClaimStatuses:*194 volumeHealth:*197
type status lastProbeTime:t lastTransitionTime:t reason message observedGeneration:i
ip
ip
name state:180 lastState:180 ready:b restartCount:i image imageID containerID started:b allocatedResources:%w resources:130 volumeMounts:*184 user:187 allocatedResourcesStatus:*189 stopSignal
waiting:181 running:182 terminated:183
reason message
startedAt:t
exitCode:i signal:i reason message startedAt:t finishedAt:t containerID
name mountPath readOnly:b recursiveReadOnly volumeStatus:185
image:186
imageRef
linux:188
uid:i gid:i supplementalGroups:*i
name resources:*190
resourceID health    message
name resourceClaimName
requestMappings:*193 resourceClaimName
containerName resourceName requestName
resourceClaimName containers:*s  mapping:*195 overhead:*196
name quantity:w
name perPod:w perContainer:w
name healthConditions:*83 lastTransitionTime:t
metadata:0 template:199
metadata:0 spec:86
metadata:0 range data
metadata:0 spec:202 status:203
replicas:i selector:%s template:199 minReadySeconds:i
replicas:i fullyLabeledReplicas:i observedGeneration:i readyReplicas:i availableReplicas:i conditions:*204
type status lastTransitionTime:t reason message
metadata:0 spec:206 status:209
hard:%w scopes:*s scopeSelector:207
matchExpressions:*208
scopeName operator values:*s
hard:%w used:%w
metadata:0 data:%s type stringData:%s immutable:b
metadata:0 spec:212 status:216
ports:*213 selector:%s clusterIP type externalIPs:*s  sessionAffinity loadBalancerIP loadBalancerSourceRanges:*s externalName externalTrafficPolicy healthCheckNodePort:i publishNotReadyAddresses:b sessionAffinityConfig:214   ipFamilyPolicy clusterIPs:*s ipFamilies:*s allocateLoadBalancerNodePorts:b loadBalancerClass internalTrafficPolicy trafficDistribution
name protocol port:i targetPort:e nodePort:i appProtocol
clientIP:215
timeoutSeconds:i
loadBalancer:217 conditions:*220
ingress:*218
ip hostname ipMode ports:*219
port:i protocol error
type status observedGeneration:i lastTransitionTime:t reason message
metadata:0 secrets:*4 imagePullSecrets:*94 automountServiceAccountToken:b
metadata:0 data:w revision:i
metadata:0 spec:224 status:227
selector:74 template:199 updateStrategy:225 minReadySeconds:i  revisionHistoryLimit:i
type rollingUpdate:226
maxUnavailable:e maxSurge:e
currentNumberScheduled:i numberMisscheduled:i desiredNumberScheduled:i numberReady:i observedGeneration:i updatedNumberScheduled:i numberAvailable:i numberUnavailable:i collisionCount:i conditions:*228
type status lastTransitionTime:t reason message
metadata:0 spec:230 status:233
replicas:i selector:74 template:199 strategy:231 minReadySeconds:i revisionHistoryLimit:i paused:b  progressDeadlineSeconds:i
type rollingUpdate:232
maxUnavailable:e maxSurge:e
observedGeneration:i replicas:i updatedReplicas:i availableReplicas:i unavailableReplicas:i conditions:*234 readyReplicas:i collisionCount:i terminatingReplicas:i
type status  reason message lastUpdateTime:t lastTransitionTime:t
metadata:0 spec:236 status:237
replicas:i selector:74 template:199 minReadySeconds:i
replicas:i fullyLabeledReplicas:i observedGeneration:i readyReplicas:i availableReplicas:i conditions:*238 terminatingReplicas:i
type status lastTransitionTime:t reason message
metadata:0 spec:240 status:245
replicas:i selector:74 template:199 volumeClaimTemplates:*72 serviceName podManagementPolicy updateStrategy:241 revisionHistoryLimit:i minReadySeconds:i persistentVolumeClaimRetentionPolicy:243 ordinals:244
type rollingUpdate:242
partition:i maxUnavailable:e
whenDeleted whenScaled
start:i
observedGeneration:i replicas:i readyReplicas:i currentReplicas:i updatedReplicas:i currentRevision updateRevision  collisionCount:i conditions:*246 availableReplicas:i
type status lastTransitionTime:t reason message
metadata:0 spec:248 status:262
schedule startingDeadlineSeconds:i concurrencyPolicy suspend:b jobTemplate:249 successfulJobsHistoryLimit:i failedJobsHistoryLimit:i timeZone
metadata:0 spec:250
parallelism:i completions:i activeDeadlineSeconds:i selector:74 manualSelector:b template:199 backoffLimit:i ttlSecondsAfterFinished:i completionMode suspend:b podFailurePolicy:251 backoffLimitPerIndex:i maxFailedIndexes:i podReplacementPolicy managedBy successPolicy:255 scheduling:257
rules:*252
action onExitCodes:253 onPodConditions:*254
containerName operator values:*i
type status
rules:*256
succeededIndexes succeededCount:i
schedulingPolicy:258 schedulingConstraints:259 disruptionMode:260 resourceClaims:*261




active:*4   lastScheduleTime:t lastSuccessfulTime:t
metadata:0 spec:250 status:264
conditions:*265 startTime:t completionTime:t active:i succeeded:i failed:i completedIndexes uncountedTerminatedPods:266 ready:i failedIndexes terminating:i
type status lastProbeTime:t lastTransitionTime:t reason message
succeeded:*s failed:*s
metadata:0 spec:268
holderIdentity leaseDurationSeconds:i acquireTime:t renewTime:t leaseTransitions:i strategy preferredHolder
metadata:0 endpoints:*270 ports:*275 addressType
addresses:*s conditions:271 hostname targetRef:4 deprecatedTopology:%s nodeName zone hints:272
ready:b serving:b terminating:b
forZones:*273 forNodes:*274
name
name
name protocol port:i appProtocol
metadata:0 spec:277
parentRef:278
group resource namespace name
metadata:0 spec:280 status:289
defaultBackend:281 tls:*284 rules:*285 ingressClassName
  resource:77 service:282
name port:283
name number:i
hosts:*s secretName
host ingressRuleValue:286
http:287
paths:*288
path backend:281 pathType
loadBalancer:290
ingress:*291
ip hostname  ports:*292
port:i protocol error
metadata:0 spec:294
controller parameters:295
aPIGroup kind name scope namespace
metadata:0 spec:297
podSelector:74 ingress:*298 egress:*302 policyTypes:*s
ports:*299 from:*300
protocol port:e endPort:i
podSelector:74 namespaceSelector:74 ipBlock:301
cidr except:*s
ports:*299 to:*300
metadata:0 spec:304 status:305
cidrs:*s
conditions:*220
metadata:0 deleteOptions:307
gracePeriodSeconds:i preconditions:308 orphanDependents:b propagationPolicy dryRun:*s ignoreStoreReadErrorWithClusterBreakingPotential:b
uid resourceVersion
metadata:0 spec:310 status:311
minAvailable:e selector:74 maxUnavailable:e unhealthyPodEvictionPolicy
observedGeneration:i disruptedPods:%t disruptionsAllowed:i currentHealthy:i desiredHealthy:i expectedPods:i conditions:*220
metadata:0 rules:*313 aggregationRule:314
verbs:*s apiGroups:*s resources:*s resourceNames:*s nonResourceURLs:*s
clusterRoleSelectors:*74
metadata:0 subjects:*316 roleRef:317
kind apiGroup name namespace
apiGroup kind name
metadata:0 rules:*313
metadata:0 subjects:*316 roleRef:317`.split('\n')
