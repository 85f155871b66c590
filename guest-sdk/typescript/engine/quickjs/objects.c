// Builds objects and arrays with less work.
//
// QuickJS shares a shape only while an object has it. The shapes on the way to `{ a, b, c }` have none, so it would build them anew
// for each object. Here the latest steps from one shape to the next keep both alive, until the next collection of garbage.

#define TRANSITIONS_BITS 8
// An object with more properties is probably a dictionary, for which each kept shape is a useless copy.
#define KEPT_PROPERTIES_MAX 40

typedef struct Transition {
    JSShape *from, *to;
    // These repeat facts of the shapes, whose memory is seldom in the processor's cache.
    JSAtom name;
    uint8_t flags, index;
    bool grows;
} Transition;

// A slot depends on addresses, which any edit moves. With room for only one, two hot transitions would often evict each other in every call.
typedef struct TransitionSlot {
    Transition newer, older;
} TransitionSlot;

static TransitionSlot transitions[1 << TRANSITIONS_BITS];

static void replace_transition(JSRuntime *rt, Transition *transition, Transition next)
{
    Transition old = *transition;
    *transition = next;
    js_free_shape_null(rt, old.from);
    js_free_shape_null(rt, old.to);
}

static void forget_transitions(JSRuntime *rt)
{
    for (size_t at = 0; at < countof(transitions); at++) {
        replace_transition(rt, &transitions[at].newer, (Transition){ 0 });
        replace_transition(rt, &transitions[at].older, (Transition){ 0 });
    }
}

static force_inline bool adds(const Transition *transition, JSShape *from, JSAtom name, int flags)
{
    return transition->from == from && transition->name == name && transition->flags == flags;
}

static void keep_transition(JSRuntime *rt, TransitionSlot *slot, Transition next)
{
    Transition previous = slot->newer;
    slot->newer = next;
    replace_transition(rt, &slot->older, previous);
}

static no_inline JSProperty *add_and_keep(JSContext *ctx, JSObject *object, JSAtom name, int flags, TransitionSlot *slot)
{
    JSShape *from = object->shape;
    if (!from->is_hashed || from->prop_count >= KEPT_PROPERTIES_MAX || __JS_AtomIsTaggedInt(name))
        return add_property_anew(ctx, object, name, flags);
    // A shape with a second reference is copied instead of changed.
    js_dup_shape(from);
    JSProperty *added = add_property_anew(ctx, object, name, flags);
    JSShape *to = object->shape;
    if (added)
        keep_transition(ctx->rt, slot, (Transition){ from, js_dup_shape(to), name, flags, from->prop_count, to->prop_size != from->prop_size });
    else
        js_free_shape(ctx->rt, from);
    return added;
}

static JSProperty *add_property(JSContext *ctx, JSObject *object, JSAtom name, int flags)
{
    JSShape *from = object->shape;
    TransitionSlot *slot = &transitions[((uintptr_t)from + name) * 0x9e3779b1u >> (32 - TRANSITIONS_BITS)];
    Transition *transition = adds(&slot->newer, from, name, flags) ? &slot->newer : &slot->older;
    if (!adds(transition, from, name, flags))
        return add_and_keep(ctx, object, name, flags, slot);
    if (transition->grows) {
        JSProperty *grown = js_realloc(ctx, object->prop, sizeof(JSProperty) * transition->to->prop_size);
        if (!grown)
            return NULL;
        object->prop = grown;
    }
    object->shape = js_dup_shape(transition->to);
    JS_REF_COUNT(from)--;
    return &object->prop[transition->index];
}

// `JS_DefinePropertyValue` for a new property of an ordinary object, or the next element of an array. Returns 0 in other cases.
static force_inline int define_new(JSContext *ctx, JSValueConst target, JSAtom name, JSValue value, int flags)
{
    if (!JS_IsObject(target) || flags & ~(JS_PROP_THROW | JS_PROP_C_W_E) || !JS_VALUE_GET_OBJ(target)->extensible)
        return 0;
    JSObject *object = JS_VALUE_GET_OBJ(target);
    if (object->is_exotic) {
        if ((flags & JS_PROP_C_W_E) != JS_PROP_C_W_E)
            return 0;
        bool is_next = object->class_id == JS_CLASS_ARRAY && object->fast_array && name == __JS_AtomFromUInt32(object->u.array.count);
        return is_next && get_shape_prop(object->shape)->flags & JS_PROP_WRITABLE ? add_fast_array_element(ctx, object, value, flags) : 0;
    }
    if (find_own_property1(object, name))
        return 0;
    JSProperty *added = add_property(ctx, object, name, flags & JS_PROP_C_W_E);
    if (!added) {
        JS_FreeValue(ctx, value);
        return -1;
    }
    added->u.value = value;
    return 1;
}

// The event loop learns from this that code has dropped a promise.
int stead_references(JSValueConst value)
{
    return JS_IsObject(value) ? JS_REF_COUNT(JS_VALUE_GET_PTR(value)) : 0;
}
