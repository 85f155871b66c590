// Chooses the times at which cycles of garbage are collected.
//
// A web framework leaves a cycle behind for each request. If the cycles wait for a full collection, each request takes memory that
// the processor has not cached. So the objects of one call are collected at its end. QuickJS's collector works on any part of the
// heap, because it takes a reference from outside that part for a root.

// The objects that are older than the running call.
static struct list_head old_objects = { &old_objects, &old_objects };

static void move_to_front(struct list_head *from, struct list_head *to)
{
    if (list_empty(from))
        return;
    from->prev->next = to->next;
    to->next->prev = from->prev;
    from->next->prev = to;
    to->next = from->next;
    init_list_head(from);
}

static void prepare_full_collection(JSRuntime *rt)
{
    move_to_front(&old_objects, &rt->gc_obj_list);
    forget_transitions(rt);
    forget_characters(rt);
    forget_patterns(rt);
}

void stead_set_old_objects_aside(JSRuntime *rt)
{
    move_to_front(&rt->gc_obj_list, &old_objects);
}

// An old object that only a young cycle has held stays until the next full collection.
void stead_collect_young_objects(JSRuntime *rt)
{
    // A full collection during the call has mixed the old objects with the young ones.
    if (list_empty(&old_objects))
        return;
    gc_decref(rt);
    gc_scan(rt);
    gc_free_cycles(rt);
    move_to_front(&old_objects, &rt->gc_obj_list);
}

// A parser makes no cycles, so a second collection would find nothing. It calls this before each object that it makes.
void stead_collect_at_most_once(JSRuntime *rt, bool *has_collected)
{
    if (rt->malloc_state.malloc_size + JS_ARENA_SIZE < rt->malloc_gc_threshold)
        return;
    if (!*has_collected)
        JS_RunGC(rt);
    *has_collected = true;
    rt->malloc_gc_threshold = rt->malloc_state.malloc_size + rt->malloc_state.malloc_size / 2;
}
