# magpie.yaml with TLS, logins and the cluster's keys.  Clients connect to the host "magpie", for which
# the certificate is (doc/setup.md):
#   magpiectl init cache magpie
#   kubectl create secret generic magpie --from-file=cache/node
#   kubectl apply -k contrib/kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [magpie.yaml]
patches:
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata: {name: magpie}
      spec:
        template:
          metadata:
            annotations: {prometheus.io/scheme: https}
          spec:
            containers:
              - name: magpied
                # magpied rewrites its key file, so it reads a copy that follows the Secret.
                command:
                  - wait-for-seeds
                  - with-zone
                  - sh
                  - -ec
                  - |
                    umask 077
                    keys=/data/.cluster.keys
                    renew() {
                      cmp -s /etc/magpie/cluster.keys $keys.source && return
                      cat /etc/magpie/cluster.keys > $keys.source &&
                        cp $keys.source $keys.next && mv $keys.next $keys
                    }
                    renew
                    while sleep 5 && kill -0 "${$}"; do renew || :; done &
                    exec magpied
                env:
                  - {name: MAGPIE_CLUSTER_KEYS, value: /data/.cluster.keys}
                readinessProbe: {httpGet: {scheme: HTTPS}}
                livenessProbe: {httpGet: {scheme: HTTPS}}
                volumeMounts:
                  - {name: settings, mountPath: /etc/magpie, readOnly: true}
                  - {name: data, mountPath: /data}
            volumes:
              - name: settings
                secret: {secretName: magpie, defaultMode: 0440}
              - name: data
                emptyDir: {}
