# Three members and two workers. docs/run/containers.md makes the secrets and the scripts that they mount.
apiVersion: v1
kind: Service
metadata: { name: fleet }
spec:
  clusterIP: None
  publishNotReadyAddresses: true # Members are ready only after they have found each other.
  selector: { app: fleet-member }
  ports:
    - { name: links, port: 7001 }
    - { name: https, port: 8080 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: member }
spec:
  serviceName: fleet
  replicas: 3
  podManagementPolicy: Parallel # The first member is not ready without the others.
  selector:
    matchLabels: { app: fleet-member }
  template:
    metadata:
      labels: { app: fleet-member }
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: fleet-member }
      containers:
        - name: holt
          image: holt
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          args:
            - run
            - /fleet/member.lua
            - --name=$(POD_NAME)
            - --listen=0.0.0.0:7001
            - --advertise=$(POD_NAME).fleet:7001
            - --connect=fleet:7001
            - --keys=/keys
            - --data=/var/lib/holt/data
            - --http=0.0.0.0:8080
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: HOLT_HTTP_TOKEN
              valueFrom: { secretKeyRef: { name: fleet-http, key: token } }
          ports:
            - { name: links, containerPort: 7001 }
            - { name: https, containerPort: 8080 }
          startupProbe: # A member reads its data before it answers.
            httpGet: { scheme: HTTPS, port: https, path: /live }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe: # Lua that computes answers no probe. It may do so for ten minutes.
            httpGet: { scheme: HTTPS, port: https, path: /live }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 63
            terminationGracePeriodSeconds: 30
          readinessProbe:
            httpGet: { scheme: HTTPS, port: https, path: /ready }
            periodSeconds: 2
          resources:
            requests: { cpu: 250m, memory: 512Mi }
            limits: { memory: 512Mi }
          volumeMounts:
            - { name: scripts, mountPath: /fleet, readOnly: true }
            - { name: keys, mountPath: /keys, readOnly: true }
            - { name: tmp, mountPath: /tmp } # For the control socket.
            - { name: data, mountPath: /var/lib/holt }
      volumes:
        - name: scripts
          configMap: { name: fleet-scripts }
        - name: keys
          secret: { secretName: fleet-member, defaultMode: 0440 }
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 5Gi }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: member }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: fleet-member }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: worker }
spec:
  replicas: 2
  progressDeadlineSeconds: 1800 # A new worker may begin with a long job.
  selector:
    matchLabels: { app: fleet-worker }
  template:
    metadata:
      labels: { app: fleet-worker }
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 630 # Longer than --drain-timeout.
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: holt
          image: holt
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          args:
            - run
            - /fleet/worker.lua
            - --name=worker#$(POD_NAME)
            - --connect=fleet:7001
            - --keys=/keys
            - --drain-timeout=600
            - --http=0.0.0.0:8080
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: HOLT_HTTP_TOKEN
              valueFrom: { secretKeyRef: { name: fleet-http, key: token } }
          ports:
            - { name: https, containerPort: 8080 }
          livenessProbe: # Lua that computes answers no probe. It may do so for ten minutes.
            httpGet: { scheme: HTTPS, port: https, path: /live }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 63
            terminationGracePeriodSeconds: 30
          readinessProbe: # Only rollouts wait for it, so a worker stays ready during a long job.
            httpGet: { scheme: HTTPS, port: https, path: /ready }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 63
          resources:
            requests: { cpu: 100m, memory: 128Mi }
            limits: { memory: 128Mi }
          volumeMounts:
            - { name: scripts, mountPath: /fleet, readOnly: true }
            - { name: keys, mountPath: /keys, readOnly: true }
            - { name: tmp, mountPath: /tmp } # For the control socket.
      volumes:
        - name: scripts
          configMap: { name: fleet-scripts }
        - name: keys
          secret: { secretName: fleet-worker, defaultMode: 0440 }
        - name: tmp
          emptyDir: {}
