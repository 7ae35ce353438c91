# Made by `bloomish export kubernetes`, which replaces this file. Put your changes into an overlay.

apiVersion: v1
kind: Service
metadata:
  name: "$role"
spec:
  # No address of its own: each node has a name, such as $role-0.$role.
  clusterIP: None
  # Nodes must find each other before they are ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "$role"
  ports:
    - name: node
      port: 7000
    - name: http
      port: 7080
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "$role"
spec:
  # A majority stays while machines are emptied.  # if majority
  maxUnavailable: $spare
  selector:
    matchLabels:
      app.kubernetes.io/name: "$role"
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "$role"
spec:
  replicas: $count
  serviceName: "$role"
  # No node is ready before a majority runs, so all start at once.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: "$role"
  template:
    metadata:
      labels:
        app.kubernetes.io/name: "$role"
        bloomish/groups: "$groups"  # if group
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "7080"
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      # The replicas of a group never share a machine.  # if group
      affinity:  # if group
        podAntiAffinity:  # if group
          requiredDuringSchedulingIgnoredDuringExecution:  # if group
            - topologyKey: kubernetes.io/hostname  # if group
              labelSelector:  # if group
                matchLabels:  # if group
                  app.kubernetes.io/name: "$role"  # if group
      # Pod 0 leads its group, and pod 1 is next. Pods with one number are spread.  # if group
      # Nodes of a role go to different machines if there are enough.  # if single
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "$role"  # if single
              bloomish/groups: "$groups"  # if group
          matchLabelKeys: [apps.kubernetes.io/pod-index]  # if group
      containers:
        - name: node
          image: "$image"
          args:
            - node
            - $$(NODE)
            - --cluster=/etc/bloomish/cluster/cluster.toml
            - --listen=0.0.0.0:7000
            - --http=0.0.0.0:7080
            - --data=/var/lib/bloomish  # if durable
            # Nodes that have lost their volumes must not begin an empty cluster.  # if waits
            - --wait-for-founding  # if waits
            - --insecure  # if insecure
          env:
            - name: NODE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # Commands in the pod need no --cluster.
            - name: BLOOMISH_CLUSTER
              value: /etc/bloomish/cluster/cluster.toml
            # The node keeps its proofs and plans, so that only its first start waits.  # if durable
            - name: XDG_CACHE_HOME
              value: /var/lib/bloomish/cache  # if durable
              value: /tmp/cache  # if ephemeral
          ports:
            - name: node
              containerPort: 7000
            - name: http
              containerPort: 7080
          # A node with much data may take minutes to start.
          startupProbe:
            httpGet:
              path: /health
              port: http
            periodSeconds: 2
            timeoutSeconds: 6
            failureThreshold: 300
          livenessProbe:
            httpGet:
              path: /health
              port: http
            timeoutSeconds: 6
            failureThreshold: 6
          # A rollout goes on only if the next restart leaves a majority.
          readinessProbe:
            httpGet:
              path: /rollout
              port: http
            periodSeconds: 5
            timeoutSeconds: 6
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            # Enough for a node with little data, and for a command beside it.  # if unlimited
            requests:
              cpu: 250m
              memory: $memory
            # A service turns calls away before it reaches this limit.  # if limited
            limits:  # if limited
              memory: $memory  # if limited
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: cluster
              mountPath: /etc/bloomish/cluster
            # Commands such as `bloomish backup` write temporary files.
            - name: temporary
              mountPath: /tmp
            - name: certificates  # if tls
              mountPath: /etc/bloomish/certificates  # if tls
              # The node sees only the folder with its own key.  # if tls
              subPathExpr: $$(NODE)  # if tls
            - name: data  # if durable
              mountPath: /var/lib/bloomish  # if durable
      volumes:
        # A new program restarts the pods. A new list of nodes reaches them while they run.
        - name: cluster
          projected:
            sources:$sources
        - name: certificates  # if tls
          secret:  # if tls
            secretName: certificates  # if tls
            defaultMode: 0440  # if tls
            items:$items  # if tls
        - name: temporary
          emptyDir: {}
  volumeClaimTemplates:  # if durable
    - metadata:  # if durable
        name: data  # if durable
      spec:  # if durable
        accessModes: [ReadWriteOnce]  # if durable
        resources:  # if durable
          requests:  # if durable
            storage: 10Gi  # if durable
