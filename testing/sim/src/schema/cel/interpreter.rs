//! Parses and evaluates one CEL expression. The interpreter panics on some syntax, which counts as an error here.

use kube_cel::KubeCelExt;
use kube_cel::cel::extractors::This;
use kube_cel::cel::{Context, ExecutionError, FunctionContext, Program, Value, functions};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::thread;

/// The longest expression. It bounds the depth of the recursion.
const MAX_BYTES: usize = 4096;

/// Enough for an expression of [`MAX_BYTES`] without optimization. Only the pages in use take memory.
const STACK_BYTES: usize = 256 << 20;

/// The most parsed expressions that the process keeps.
const MAX_CACHED: usize = 4096;

/// The values of `self` and `oldSelf`.
pub(super) struct Bindings {
    pub(super) new: Value,
    pub(super) old: Option<Value>,
}

/// Runs `work` where [`compile`] and [`evaluate`] cannot overflow the stack.
pub(super) fn on_large_stack(work: impl FnOnce() + Send) {
    thread::scope(|scope| {
        thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, work).expect("a thread for CEL can start");
    });
}

/// Parses an expression once for all servers, because that is slow and an exploration starts hundreds.
pub(super) fn compile(source: &str) -> Option<Arc<Program>> {
    static CACHE: Mutex<BTreeMap<String, Option<Arc<Program>>>> = Mutex::new(BTreeMap::new());
    if source.len() > MAX_BYTES {
        return None;
    }
    let mut cache = CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    if cache.len() >= MAX_CACHED {
        cache.clear();
    }
    let parse = || catch_unwind(|| Program::compile(source).ok()).ok().flatten().map(Arc::new);
    cache.entry(source.into()).or_insert_with(parse).clone()
}

pub(super) fn evaluate(program: &Program, bindings: Bindings) -> Result<Value, String> {
    static FUNCTIONS: LazyLock<Context<'static>> = LazyLock::new(|| {
        let mut context = Context::default().with_all();
        context.add_function("size", size);
        context
    });
    let result = catch_unwind(AssertUnwindSafe(|| {
        let mut scope = FUNCTIONS.new_inner_scope();
        scope.add_variable_from_value("self", bindings.new);
        if let Some(old) = bindings.old {
            scope.add_variable_from_value("oldSelf", old);
        }
        program.execute(&scope)
    }));
    match result {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(ExecutionError::UndeclaredReference(name))) => Err(format!("informer-sim does not know `{name}`")),
        Ok(Err(ExecutionError::NoSuchKey(name))) => Err(format!("it reads the missing field `{name:.100}`")),
        // The other errors quote values, which may be secret.
        Ok(Err(_)) | Err(_) => Err("one of its operations failed or is not supported".into()),
    }
}

/// The interpreter's own `size` counts the bytes of a string, and a server's counts its characters.
fn size(context: &FunctionContext, This(value): This<Value>) -> Result<i64, ExecutionError> {
    if let Value::String(text) = &value {
        Ok(text.chars().count() as i64)
    } else {
        functions::size(context, This(value))
    }
}
