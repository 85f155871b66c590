// Much code sorts with a comparator that never returns 0, such as `a > b ? 1 : -1`. The standard leaves the order of ties open then,
// and QuickJS has another one than V8. V8 only ever asks whether a later item is less than an earlier one; so does this merge sort.
//
// A replay must find the same order, also with a comparator that contradicts itself. So the comparisons must stay as they are.

#define INSERTED_MAX 8

static force_inline bool is_less(const ValueSlot *later, const ValueSlot *earlier, struct array_sort_context *sort)
{
    return js_array_cmp_generic(later, earlier, sort) < 0;
}

static void sort_range(ValueSlot *items, ValueSlot *spare, size_t count, struct array_sort_context *sort)
{
    if (count <= INSERTED_MAX) {
        for (size_t next = 1; next < count; next++) {
            ValueSlot item = items[next];
            size_t at = next;
            for (; at > 0 && is_less(&item, &items[at - 1], sort); at--)
                items[at] = items[at - 1];
            items[at] = item;
        }
        return;
    }
    size_t middle = count / 2;
    sort_range(items, spare, middle, sort);
    sort_range(items + middle, spare, count - middle, sort);
    if (!is_less(&items[middle], &items[middle - 1], sort))
        return;
    memcpy(spare, items, middle * sizeof(ValueSlot));
    for (size_t at = 0, left = 0, right = middle; left < middle; at++)
        items[at] = right < count && is_less(&items[right], &spare[left], sort) ? items[right++] : spare[left++];
}

static void merge_sort(ValueSlot *items, size_t count, struct array_sort_context *sort)
{
    ValueSlot *spare = js_malloc(sort->ctx, (count / 2 + 1) * sizeof(ValueSlot));
    if (spare)
        sort_range(items, spare, count, sort);
    else
        sort->exception = 1;
    js_free(sort->ctx, spare);
}
