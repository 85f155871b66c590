// What hooks.patch has quickjs.c call before it is defined.

#define force_inline inline __attribute__((always_inline))

static void forget_transitions(JSRuntime *rt);
static force_inline int define_new(JSContext *ctx, JSValueConst target, JSAtom name, JSValue value, int flags);
struct JSShapeProperty;
static force_inline struct JSShapeProperty *find_and_hint(JSProperty **found, JSObject *object, JSAtom name, const uint8_t *pc);
