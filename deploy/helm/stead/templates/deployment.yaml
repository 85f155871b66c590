apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "stead.fullname" . }}
  labels:
    {{- include "stead.labels" . | nindent 4 }}
spec:
  {{- if not .Values.autoscaling.enabled }}
  replicas: {{ .Values.replicas }}
  {{- end }}
  minReadySeconds: {{ .Values.minReadySeconds }}
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  selector:
    matchLabels:
      {{- include "stead.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "stead.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "stead.serviceAccountName" . }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.shutdown.gracePeriodSeconds }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: stead
          image: {{ printf "%s:%s" .Values.image.repository (default .Chart.AppVersion .Values.image.tag) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [serve]
          # `kubectl describe pod` then shows why a node did not start.
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          ports:
            - {name: services, containerPort: 7832, protocol: TCP}
            - {name: admin, containerPort: 7833, protocol: TCP}
            - {name: peers, containerPort: 7834, protocol: TCP}
            - {name: gossip, containerPort: 7834, protocol: UDP}
          env:
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: STEAD_DATA
              value: /var/lib/stead
            - name: STEAD_LISTEN
              value: {{ printf "%s:7832" (include "stead.any" .) | quote }}
            - name: STEAD_ADMIN
              value: {{ printf "%s:7833" (include "stead.any" .) | quote }}
            - name: STEAD_PEER
              value: {{ printf "%s:7834" (include "stead.any" .) | quote }}
            - name: STEAD_ADVERTISE
              value: {{ ternary "[$(POD_IP)]:7834" "$(POD_IP):7834" (eq .Values.ipFamily "IPv6") | quote }}
            - name: STEAD_JOIN
              value: {{ printf "%s-peers.%s.svc:7834" (include "stead.fullname" .) .Release.Namespace | quote }}
            - name: STEAD_ZONE
              {{- if .Values.zone }}
              value: {{ .Values.zone | quote }}
              {{- else }}
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
              {{- end }}
            - name: STEAD_CAPACITY
              value: {{ .Values.capacity | quote }}
            - name: STEAD_SHARDS
              value: {{ .Values.shards | quote }}
            - name: STEAD_FAST_FAILOVER
              value: {{ .Values.fastFailover | quote }}
            - name: STEAD_HOT_ENTITIES
              value: {{ .Values.hot.entities | int64 | quote }}
            {{- with .Values.hot.memory }}
            - name: STEAD_HOT_MEMORY
              value: {{ . | quote }}
            {{- end }}
            - name: STEAD_LOG_FORMAT
              value: {{ .Values.log.format | quote }}
            - name: STEAD_LOG_FILTER
              value: {{ .Values.log.filter | quote }}
            {{- with .Values.trustedProxies }}
            - name: STEAD_TRUSTED_PROXIES
              value: {{ join "," . | quote }}
            {{- end }}
            {{- with .Values.cors.allowedOrigins }}
            - name: STEAD_CORS_ALLOWED_ORIGINS
              value: {{ join "," . | quote }}
            - name: STEAD_CORS_MAX_AGE
              value: {{ $.Values.cors.maxAge | quote }}
            {{- end }}
            - name: STEAD_STORE
              {{- include "stead.secretEnv" .Values.secrets.store | nindent 14 }}
            - name: STEAD_CLUSTER_KEY
              {{- include "stead.secretEnv" .Values.secrets.clusterKey | nindent 14 }}
            - name: STEAD_CLUSTER_KEY_PREVIOUS
              {{- include "stead.secretEnv" .Values.secrets.clusterKeyPrevious | nindent 14 }}
                  optional: true
            - name: STEAD_ADMIN_TOKEN
              {{- include "stead.secretEnv" .Values.secrets.adminToken | nindent 14 }}
            - name: STEAD_ADMIN_DEPLOY_TOKEN
              {{- include "stead.secretEnv" .Values.secrets.adminDeployToken | nindent 14 }}
                  optional: true
            - name: STEAD_ADMIN_READ_TOKEN
              {{- include "stead.secretEnv" .Values.secrets.adminReadToken | nindent 14 }}
                  optional: true
            {{- if .Values.tls.admin }}
            - name: STEAD_ADMIN_TLS_CERTIFICATE
              value: /etc/stead/admin-tls/tls.crt
            - name: STEAD_ADMIN_TLS_KEY
              value: /etc/stead/admin-tls/tls.key
            {{- end }}
            {{- if .Values.tls.services }}
            - name: STEAD_TLS_CERTIFICATE
              value: /etc/stead/services-tls/tls.crt
            - name: STEAD_TLS_KEY
              value: /etc/stead/services-tls/tls.key
            {{- end }}
            {{- if .Values.tls.peers }}
            - name: STEAD_PEER_TLS_CERTIFICATE
              value: /etc/stead/peers-tls/tls.crt
            - name: STEAD_PEER_TLS_KEY
              value: /etc/stead/peers-tls/tls.key
            - name: STEAD_PEER_TLS_CA
              value: /etc/stead/peers-tls/ca.crt
            {{- end }}
            {{- if .Values.tls.store }}
            - name: PGSSLROOTCERT
              value: /etc/stead/store-tls/ca.crt
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          # Succeeds when the store has answered and the deployed modules are compiled.
          startupProbe:
            httpGet: {path: /live, port: admin, scheme: {{ if .Values.tls.admin }}HTTPS{{ else }}HTTP{{ end }} }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 150
          # Fails while the node drains.
          readinessProbe:
            httpGet: {path: /ready, port: admin, scheme: {{ if .Values.tls.admin }}HTTPS{{ else }}HTTP{{ end }} }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 2
          # Does not depend on the store: restarting the node would not repair it.
          livenessProbe:
            httpGet: {path: /live, port: admin, scheme: {{ if .Values.tls.admin }}HTTPS{{ else }}HTTP{{ end }} }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            preStop:
              sleep:
                seconds: {{ .Values.shutdown.preStopSeconds }}
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/stead
            {{- if .Values.tls.services }}
            - name: services-tls
              mountPath: /etc/stead/services-tls
              readOnly: true
            {{- end }}
            {{- if .Values.tls.admin }}
            - name: admin-tls
              mountPath: /etc/stead/admin-tls
              readOnly: true
            {{- end }}
            {{- if .Values.tls.peers }}
            - name: peers-tls
              mountPath: /etc/stead/peers-tls
              readOnly: true
            {{- end }}
            {{- if .Values.tls.store }}
            - name: store-tls
              mountPath: /etc/stead/store-tls
              readOnly: true
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: data
          emptyDir:
            sizeLimit: {{ .Values.data.sizeLimit }}
        {{- if .Values.tls.services }}
        - name: services-tls
          secret:
            secretName: {{ .Values.tls.services | quote }}
            defaultMode: 0440
        {{- end }}
        {{- if .Values.tls.admin }}
        - name: admin-tls
          secret:
            secretName: {{ .Values.tls.admin | quote }}
            defaultMode: 0440
        {{- end }}
        {{- if .Values.tls.peers }}
        - name: peers-tls
          secret:
            secretName: {{ .Values.tls.peers | quote }}
            defaultMode: 0440
        {{- end }}
        {{- if .Values.tls.store }}
        - name: store-tls
          secret:
            secretName: {{ .Values.tls.store | quote }}
            # The secret of an operator of PostgreSQL may also hold the CA's key.
            items: [{key: ca.crt, path: ca.crt}]
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      topologySpreadConstraints:
        {{- if .Values.topologySpreadConstraints }}
        {{- toYaml .Values.topologySpreadConstraints | nindent 8 }}
        {{- else }}
        {{- range $key := list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
        - topologyKey: {{ $key }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          matchLabelKeys: [pod-template-hash]
          labelSelector:
            matchLabels:
              {{- include "stead.selectorLabels" $ | nindent 14 }}
        {{- end }}
        {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
