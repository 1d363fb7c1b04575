# Runs three nodes as one cache.  Clients connect to the Service "magpie", port 11211.
#
#   image=magpie:$(contrib/version)
#   docker build -f contrib/container/Containerfile -t $image .
#   kind load docker-image $image      # or: minikube image load $image
#   kubectl apply -f contrib/kubernetes/magpie.yaml
#
# With a registry, build -t REGISTRY/$image, "docker push" it, and set each "image:" below.
# Generated from the Helm chart by contrib/helm/render.
---
# A key is stored on at most two pods, so only one may be missing.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: magpie
  labels:
    app: magpie
    app.kubernetes.io/instance: magpie
    app.kubernetes.io/name: magpie
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: magpie}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: magpie-zone
  labels:
    app: magpie
    app.kubernetes.io/instance: magpie
    app.kubernetes.io/name: magpie
rules:
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: magpie-zone
  labels:
    app: magpie
    app.kubernetes.io/instance: magpie
    app.kubernetes.io/name: magpie
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: magpie-zone}
subjects:
  - {kind: ServiceAccount, name: "default"}
---
apiVersion: v1
kind: Service
metadata:
  name: magpie
  labels:
    app: magpie
    app.kubernetes.io/instance: magpie
    app.kubernetes.io/name: magpie
spec:
  type: ClusterIP
  selector: {app: magpie}
  ports:
    - {name: memcached, port: 11211, targetPort: 11211}
---
# The nodes find each other by this name, which lists all pods, ready or not.
apiVersion: v1
kind: Service
metadata:
  name: magpie-nodes
  labels:
    app: magpie
    app.kubernetes.io/instance: magpie
    app.kubernetes.io/name: magpie
    prometheus-job: magpie
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: magpie}
  ports:
    - {name: memcached, port: 11211}
    - {name: cluster, port: 21211}
    - {name: gossip, port: 21211, protocol: UDP}
    - {name: http, port: 8080}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: magpie
  labels:
    app: magpie
    app.kubernetes.io/instance: magpie
    app.kubernetes.io/name: magpie
spec:
  serviceName: magpie-nodes
  replicas: 3
  # The nodes look for each other before they are ready.
  podManagementPolicy: Parallel
  revisionHistoryLimit: 10
  selector:
    matchLabels: {app: magpie}
  template:
    metadata:
      labels:
        app: magpie
        app.kubernetes.io/instance: magpie
        app.kubernetes.io/name: magpie
      annotations:
        prometheus.io/port: "8080"
        prometheus.io/scrape: "true"
    spec:
      # Services named "magpie..." would set variables MAGPIE_..., which are settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      # A limit: the pod exits as soon as it has handed over its items.
      terminationGracePeriodSeconds: 475
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app: magpie
              topologyKey: topology.kubernetes.io/zone
            weight: 100
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: magpie}
      initContainers:
        - name: find-zone
          image: "magpie:0.6.0"
          imagePullPolicy: IfNotPresent
          command: [find-zone, /run/magpie-account, magpie-nodes, $(MACHINE)]
          env:
            - name: MACHINE
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: POD_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - {name: ZONE_FILE, value: /run/magpie-zone/zone}
          resources:
            limits:
              memory: 1400Mi
            requests:
              cpu: 100m
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: magpie-zone, mountPath: /run/magpie-zone}
            - {name: magpie-account, mountPath: /run/magpie-account, readOnly: true}
      containers:
        - name: magpied
          image: "magpie:0.6.0"
          imagePullPolicy: IfNotPresent
          command:
            - wait-for-seeds
            - with-zone
            - sh
            - -ec
            - |
              # An older server exits on a setting that it lacks, and its image may have any tag.
              version=$(magpied --version)
              ignore() { # variable, value
                test -z "$2" || echo "ignoring $1, which is unknown to $version" >&2
                unset "$1"
              }
              case $version in "magpied 0."[12].*) ignore MAGPIE_INSTALLATION "$MAGPIE_INSTALLATION" ;; esac
              case $version in "magpied 0."[1-4].*) ignore MAGPIE_OPERATORS "$MAGPIE_OPERATORS" ;; esac
              exec magpied "$@"
            - magpied
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # A node that restarts under its name keeps its place in the ring, at any address.
            - name: MAGPIE_NODE_ID
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: MAGPIE_HOST, value: $(POD_IP)}
            - {name: MAGPIE_MEMORY_LIMIT, value: auto}
            # A pod cannot tell a restart from a scale-down, so it keeps its place.
            - {name: MAGPIE_LEAVE_ON_STOP, value: "no"}
            # Pods of another release or namespace are refused, even at a reused address.
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: MAGPIE_INSTALLATION, value: $(POD_NAMESPACE)/magpie}
            - name: POD_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - {name: ZONE_FILE, value: /run/magpie-zone/zone}
            # It outlives a crash of the container, and tells of that and of the valid values on flash.
            - {name: RUNTIME_DIRECTORY, value: /run/magpie-runtime}
            - {name: MAGPIE_JOIN, value: magpie-nodes}
            - {name: MAGPIE_HTTP, value: "*:8080"}
          ports:
            - {name: memcached, containerPort: 11211}
            - {name: cluster, containerPort: 21211}
            - {name: gossip, containerPort: 21211, protocol: UDP}
            - {name: http, containerPort: 8080}
          # The node serves until every machine has removed it from the Service.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          livenessProbe:
            failureThreshold: 6
            httpGet:
              path: /health/live
              port: http
              scheme: HTTP
            initialDelaySeconds: 10
            periodSeconds: 10
          readinessProbe:
            httpGet:
              httpHeaders:
              - name: Prefer
                value: ready
              path: /health
              port: http
              scheme: HTTP
            periodSeconds: 2
          resources:
            limits:
              memory: 1400Mi
            requests:
              cpu: 100m
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: magpie-runtime, mountPath: /run/magpie-runtime}
            - {name: magpie-zone, mountPath: /run/magpie-zone, readOnly: true}
      volumes:
        - name: magpie-runtime
          emptyDir: {medium: Memory}
        - name: magpie-zone
          emptyDir: {medium: Memory}
        # Only find-zone mounts this token.
        - name: magpie-account
          projected:
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 600}
              - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
              - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
