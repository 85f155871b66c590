<script>
  const { data } = $props();
</script>

<h1>Visit {data.value}</h1>
